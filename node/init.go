package node

import (
	"crypto/rand"
	"errors"
	"fmt"
	"path/filepath"

	"cloakroom/node/folder"
	"cloakroom/node/internal/admin"
	"cloakroom/node/internal/membership"
	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

// Initialised is the result of [Init]. Shares and Tokens are set only if they were not encrypted to
// recipients. Close wipes them.
type Initialised struct {
	Cluster     string // the cluster's id
	Fingerprint string // fingerprint of the node's TLS key
	Recovery    string // fingerprint of the shares
	Shares      []*securemem.Secret
	Tokens      []RoleToken
	Threshold   int        // shares needed to unseal
	Count       int        // shares in total
	Files       []Delivery // the delivered files, without Data

	memory *securemem.Memory
}

// RoleToken is the bearer token of one of the first principals.
type RoleToken struct {
	Principal string
	Token     *securemem.Secret
}

// Close wipes all secrets.
func (i *Initialised) Close() error { return i.memory.Close() }

// Init creates the folder of a node that founds a cluster at its first start. It generates the recovery
// secret, the first bearer tokens and the node's TLS key, and stores only the TLS key in the folder.
// It reports every fault of cfg, and leaves no node behind after an error.
func Init(cfg InitConfig) (*Initialised, error) {
	plan, err := cfg.plan()
	if err != nil {
		return nil, fmt.Errorf("found cluster: %w", err)
	}
	memory, err := securemem.Open(plan.cfg.Memory)
	if err != nil {
		return nil, fmt.Errorf("found cluster: %w", err)
	}
	if !cfg.KeepDumpable {
		memory.Harden() // failures are reported later, by the running node
	}
	made := &Initialised{memory: memory, Cluster: plan.spec.Cluster.String(), Threshold: plan.threshold, Count: plan.shares}
	if err := plan.run(made); err != nil {
		return nil, errors.Join(fmt.Errorf("found cluster: %w", err), made.Close())
	}
	return made, nil
}

// destroy wipes the secrets, and leaves their memory open.
func (i *Initialised) destroy() {
	for _, share := range i.Shares {
		share.Destroy()
	}
	for _, t := range i.Tokens {
		t.Token.Destroy()
	}
}

// generate makes the shares and the tokens, and puts their hashes into p.spec.
func (p *initPlan) generate(made *Initialised) error {
	public, shares, err := recovery.Make(made.memory, p.spec.Cluster, p.threshold, p.shares)
	if err != nil {
		return err
	}
	p.spec.Recovery, made.Shares, made.Recovery = *public, shares, public.Fingerprint()
	for i := range p.spec.Principals {
		token, err := admin.GenerateToken(made.memory)
		if err != nil {
			return err
		}
		who := &p.spec.Principals[i]
		made.Tokens = append(made.Tokens, RoleToken{who.Name, token})
		token.Use(func(b []byte) { who.TokenHash = securemem.SHA256(b) })
	}
	return nil
}

// run generates the secrets, delivers them and writes the folder.
func (p *initPlan) run(made *Initialised) error {
	if err := p.generate(made); err != nil {
		return err
	}
	private, key, err := membership.NewTLSKey(rand.Reader)
	if err != nil {
		return err
	}
	made.Fingerprint = membership.FingerprintOf(&private.PublicKey)
	founding, err := p.spec.encode()
	if err == nil {
		_, err = decodeFounding(founding) // never write a file that cannot be read back
	}
	if err != nil {
		return err
	}
	if len(p.custodians) > 0 {
		if err := p.deliver(made); err != nil {
			return err
		}
	}
	return p.write(key, founding)
}

// deliver encrypts each share and bearer token to its holder, wipes the plaintext, and passes the
// files to InitConfig.Deliver.
func (p *initPlan) deliver(made *Initialised) error {
	var files []Delivery
	add := func(name, who, what string, to recovery.Holder, secret *securemem.Secret) error {
		data, err := recovery.Deliver(to, secret)
		files = append(files, Delivery{Name: name + ".age", For: who, What: what, Data: data})
		return err
	}
	for i, share := range made.Shares {
		who := fmt.Sprintf("custodian-%d", i+1)
		if err := add(who+".share", who, "a share, to unseal the cluster with", p.custodians[i], share); err != nil {
			return err
		}
		share.Destroy()
	}
	next := 0 // the custodian who gets the next token that has no recipient
	for _, t := range made.Tokens {
		to, who := p.holders[t.Principal], t.Principal
		var number int
		if _, err := fmt.Sscanf(t.Principal, "custodian-%d", &number); err == nil {
			to = p.custodians[number-1]
		} else if _, named := p.holders[t.Principal]; !named {
			to, who = p.custodians[next%len(p.custodians)], fmt.Sprintf("custodian-%d", next%len(p.custodians)+1)
			next++
		}
		if err := add(t.Principal+".token", who, "the token of "+t.Principal, to, t.Token); err != nil {
			return err
		}
		t.Token.Destroy()
	}
	made.Shares, made.Tokens = nil, nil
	for _, f := range files {
		made.Files = append(made.Files, Delivery{Name: f.Name, For: f.For, What: f.What})
	}
	return p.cfg.Deliver(made.Cluster, made.Fingerprint, files)
}

// write creates the folder. After a failure it removes the node's files, which is safe because the
// folder held no node before.
func (p *initPlan) write(key, founding []byte) error {
	owner := folder.ForeignOwner(p.cfg.Folder)
	f, err := folder.Create(p.cfg.FS, p.cfg.Folder, folder.Node{Name: p.cfg.Name, Cluster: folder.Cluster(p.spec.Cluster)})
	if err != nil {
		return folder.AddRemedy(p.cfg.Folder, err)
	}
	if err = f.SaveKey(key); err == nil {
		err = f.SaveFounding(founding)
	}
	if err != nil {
		for _, name := range []string{"founding.json", "node.key", "node.json"} {
			_ = p.cfg.FS.Remove(filepath.Join(p.cfg.Folder, name))
		}
	}
	_ = owner.Restore(p.cfg.Folder, "") // if this fails for lack of CAP_CHOWN, the node's first start says how to fix it
	return errors.Join(err, f.Close())
}

package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/backup"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/seal"
	"cloakroom/securemem/keyring"
)

// stageNewKeys reads the data with the old keys, and stages it as a backup under new keys, shares and bearer tokens. It
// closes old. The node stays sealed, so the old keys never serve, and give nothing to another node.
func (n *Node) stageNewKeys(ctx context.Context, from cluster.Recovery, to *sysapi.Recipients, old *keyring.Keyring) (*cluster.Plan, *sysapi.NewKeys, error) {
	before, after := keys.NewManager(n.local), keys.NewManager(n.local)
	defer before.Close()
	defer after.Close()
	if err := before.Install(old, false); err != nil {
		return nil, nil, err
	}
	if err := n.checkNewestIsUsed(ctx, from); err != nil {
		return nil, nil, err
	}
	copies, err := n.readCopies(ctx, from, before)
	if err != nil {
		return nil, nil, err
	}
	view := copies.Directory().Load()
	if !view.Features().KeyRotation() {
		return nil, nil, errors.New("new keys need cluster level 2: upgrade and unseal the other nodes, remove the compromised node, and wait until the cluster serves, which raises its level")
	}
	if view.LoadsBackups() && n.cfg.StoreBackup == nil {
		advice := "name a folder for backups in its recovery.backups, and restart it"
		if view.LoaderIsMember() {
			advice += ", or give " + view.Loader.Node + " the new keys"
		}
		return nil, nil, fmt.Errorf("the people are only in memory, and no backup has the new keys, "+
			"so this node's next stop would lose them: %s", advice)
	}
	made := new(sysapi.NewKeys)
	p, err := n.newSecrets(view, to, made)
	if err != nil {
		return nil, nil, err
	}
	if shared := p.cfg.SharedRoles(); len(shared) > 0 {
		copies.Warnings = append(copies.Warnings, "one person gets two roles that should check each other: "+strings.Join(shared, "; "))
	}
	ring, err := old.Replace()
	if err == nil {
		err = after.Install(ring, false)
	}
	if err == nil {
		err = copies.Directory().ReplaceKeys(newKeysOf(ring, &p.spec, view, n.cfg.Now()))
	}
	if err != nil {
		return nil, nil, err
	}
	private, tlsKey, err := membership.NewTLSKey(n.cfg.Random) // whoever stole the keys may have the old TLS key too
	if err != nil {
		return nil, nil, err
	}
	defer clear(tlsKey)
	made.Fingerprint = membership.FingerprintOf(&private.PublicKey)
	return copies.Plan, made, n.folder.StageNewKeys(tlsKey, func(dir string) error {
		archive, err := backups.WriteCopies(ctx, n.folder.FS(), dir, copies, after)
		if err == nil {
			made.Cluster = archive.Fingerprint()
		}
		return err
	})
}

// readCopies finds the data in this node's folder and in from, or in the backups that the node was to restore.
func (n *Node) readCopies(ctx context.Context, from cluster.Recovery, old *keys.Manager) (*cluster.Copies, error) {
	cipher := keys.NewStorageCipher(old, nil)
	cfg := cluster.Config{
		Node: n.cfg.Name, ClusterID: n.local.ClusterID, Generation: 1, Network: new(cluster.Network), Disk: n.disk(),
		Uptime: n.cfg.Uptime, Rand: n.cfg.Random, Logger: n.cfg.Logger,
		OpenBatch: cipher.DecryptBatch, OpenDirectory: cipher.DecryptDirectory, OpenSnapshot: cipher.DecryptSnapshot, SignLog: cipher.SignLog,
		Machine: func(cloakroom.ShardID) (cluster.Machine, error) {
			return cluster.StateMachine(cluster.StateConfig{Slab: n.memory.Arena().NewSlab("copy"), SkipHash: true})
		},
		OpenBackup: func(path string, g directory.GroupID) (*cluster.BackupPart, error) {
			return backups.OpenPart(n.folder.FS(), path, n.local.ClusterID, g, old.Keyring())
		},
	}
	set := n.restoring
	if set == nil {
		return cluster.ReadCopies(ctx, cfg, from)
	}
	if slices.ContainsFunc(set.Files, func(f *backup.Archive) bool { return f.Lineage != set.People.Lineage }) {
		return nil, errors.New("the cluster was recovered between these backups: restore only those from before that, or only those from after it")
	}
	if err := set.Check(old.Keyring()); err != nil {
		return nil, err
	}
	if err := set.RestoreAudit(ctx, n.folder.FS(), n.cfg.AuditFile, old.Keyring(), n.cfg.Logger); err != nil {
		return nil, fmt.Errorf("restore the audit logs: %w", err)
	}
	cfg.Disk.Restore = set.Restore(nil, nil)
	copies, err := cluster.ReadCopies(ctx, cfg, from)
	if err == nil {
		copies.Newest = time.UnixMilli(set.Known())
	}
	return copies, err
}

// newSecrets generates shares and first tokens as [Init] does, and adds them to made, encrypted to their holders.
func (n *Node) newSecrets(view *directory.View, to *sysapi.Recipients, made *sysapi.NewKeys) (*initPlan, error) {
	p := newInitPlan(InitConfig{
		Settings: view.Settings, SinglePerson: view.Settings.SinglePerson,
		Custodians: to.Custodians, Threshold: to.Threshold, Operator: to.Operator, Access: to.Access, Auditor: to.Auditor,
		Deliver: func(_, _ string, files []Delivery) error {
			for _, f := range files {
				made.Files = append(made.Files, sysapi.Delivery(f))
			}
			return nil
		},
	})
	if shared := p.cfg.SharedRoles(); view.Settings.DualControl && len(shared) > 0 {
		return nil, fmt.Errorf("this cluster has dual control, but %s: give the shares again, with a different recipient for each of --operator, --access (twice) and --auditor", strings.Join(shared, "; "))
	}
	faults := p.countShares()
	p.roles = rolesOf(view.Settings.SinglePerson, p.shares)
	if err := errors.Join(append(faults, p.parseRecipients()...)...); err != nil {
		return nil, err
	}
	p.spec.Cluster = view.ClusterID
	for _, r := range p.roles {
		p.spec.Principals = append(p.spec.Principals, initialPrincipal{Name: r.name, Grant: r.grant})
	}
	secrets := &Initialised{memory: n.memory}
	defer secrets.destroy()
	if err := p.generate(secrets); err != nil {
		return nil, err
	}
	made.Recovery, made.Threshold = secrets.Recovery, p.threshold
	return p, p.deliver(secrets)
}

// newKeysOf describes a new keyring, and the shares and principals of spec, to the directory.
func newKeysOf(ring *keyring.Keyring, spec *foundingSpec, view *directory.View, now time.Time) *directory.NewKeys {
	k := &directory.NewKeys{
		Keyring:  directory.SetKeyring{Version: ring.Version(), Hash: ring.Hash()},
		Recovery: seal.DirectoryRecovery(&spec.Recovery),
		At:       now.Unix(),
	}
	k.Recovery.Others = []string{seal.PublicRecovery(view.Recovery).Fingerprint()} // so that an old share file only causes a warning
	for _, p := range spec.Principals {
		first := directory.Principal{Name: p.Name, Grant: p.Grant}
		ring.CredentialMAC((*[32]byte)(&first.Credential), (*[32]byte)(&p.TokenHash))
		k.Principals = append(k.Principals, first)
	}
	return k
}

// newKeysAnswerTimeout is how long the node waits, before it restarts, to send its answer to the confirmation of new keys.
const newKeysAnswerTimeout = 2 * time.Second

// restartForNewKeys stops the node, whose next start adopts the new keys.
func (n *Node) restartForNewKeys() {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	n.restart(now, newKeysAnswerTimeout, func() []byte { return nil }) // an order to seal under the old keys is void
}

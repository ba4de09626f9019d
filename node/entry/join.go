package entry

import (
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
	"cloakroom/node/folder"
	"cloakroom/node/stage"
)

// ErrNotJoined is returned by [Door.Join] if an earlier start created the folder but did not join a
// cluster, and this start has no join token.
var ErrNotJoined = errors.New("the node in this folder has not joined a cluster yet, and has no join token")

// Join joins a cluster with the configured join token. A node that is already a member needs no token,
// and only loads its list of members.
func (d *Door) Join(ctx context.Context) error {
	if node := d.cfg.Folder.Node(); node.Joined() {
		if err := d.loadMembers(); err != nil {
			return err
		}
		if len(d.cfg.JoinToken) > 0 {
			d.cfg.Logger.Info("this node has joined a cluster before: the join token is not used, but for its addresses", "cluster", directory.ID(node.Cluster).String())
			return d.learnAddresses()
		}
		return nil
	}
	d.cfg.Stage.Set(stage.Joining)
	if len(d.cfg.JoinToken) == 0 {
		return ErrNotJoined
	}
	return d.joinByToken(ctx)
}

// learnAddresses saves the addresses in the join token as peers. Otherwise a node would have nobody to ask
// for the keys if it was killed before it learned of its peers, or if they are all gone.
func (d *Door) learnAddresses() error {
	token, err := ParseToken(d.cfg.JoinToken)
	if err != nil || token.Cluster != d.id {
		return nil // a member ignores an unusable token
	}
	token.Wipe()
	return d.cfg.Folder.Update(func(node *folder.Node) { node.Peers = d.peers(token.Addresses, node.Peers) })
}

// peers merges lists of addresses for node.json: sorted, distinct, without this node's own, and at most
// folder.MaxPeers.
func (d *Door) peers(addrs ...[]string) []string {
	own, _ := d.cfg.Network.reachable()
	peers := slices.DeleteFunc(slices.Concat(addrs...), func(peer string) bool { return peer == own })
	slices.Sort(peers)
	peers = slices.Compact(peers)
	return slices.Clone(peers[:min(len(peers), folder.MaxPeers)])
}

// Goal returns the id of the join token's cluster, or the zero ID if there is no token. It refuses a
// malformed token, and a network address that others cannot dial, before anything is written to disk.
func Goal(joinToken []byte, network *Network) (cluster directory.ID, err error) {
	if len(joinToken) == 0 {
		return cluster, nil
	}
	token, err := ParseToken(joinToken)
	if err != nil {
		return cluster, fmt.Errorf("%w: %w", cloakroom.ErrJoinToken, err)
	}
	token.Wipe()
	_, err = network.reachable()
	return token.Cluster, err
}

// joinByToken presents the join token at each of its addresses, repeatedly, until a node accepts it, a
// node gives a final refusal, or ctx ends. On success, node.json has the cluster's id.
func (d *Door) joinByToken(ctx context.Context) error {
	token, err := ParseToken(d.cfg.JoinToken)
	if err != nil {
		return err
	}
	defer token.Wipe()
	if err := d.creds.openKey(d.cfg.Folder, d.cfg.Random); err != nil {
		return err
	}
	request, err := d.joinRequest(token)
	if err != nil {
		return err
	}
	defer clear(request)
	var told string
	for {
		var faults []error
		var refusal *Refusal
		foreign := 0
		for _, addr := range token.Addresses {
			done, err := d.joinAt(ctx, token, addr, request)
			if errors.Is(err, cluster.ErrPin) { // an old address may belong to another cluster by now
				foreign++
				done = foreign == len(token.Addresses)
			}
			if done {
				d.refusal.Store(nil)
				return err
			}
			if r, ok := errors.AsType[*Refusal](err); ok && (refusal == nil || refusal.Text == sealedText) {
				refusal = r
			}
			faults = append(faults, err)
		}
		if refusal == nil && ctx.Err() != nil {
			refusal = d.refusal.Load() // this round was cut short
		}
		if d.refusal.Store(refusal); refusal != nil {
			faults = []error{refusal} // a refusal says more than the failed dials
		}
		if why := withoutDigits(errors.Join(faults...)); why != told {
			told = why
			d.cfg.Logger.Warn("this node was not let in to the cluster yet; trying again", "error", errors.Join(faults...))
		}
		if err := wait.For(ctx, askInterval); err != nil {
			return errors.Join(append(faults, err)...)
		}
	}
}

// withoutDigits returns the text of err without digits, because times and ports differ at every try.
func withoutDigits(err error) string {
	return strings.Join(strings.FieldsFunc(fmt.Sprint(err), unicode.IsDigit), "")
}

// joinRequest encodes a request that identifies this node and proves that it has its TLS key.
func (d *Door) joinRequest(token *Token) ([]byte, error) {
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, d.creds.own())
	if err != nil {
		return nil, fmt.Errorf("make request for a certificate: %w", err)
	}
	conf := d.cfg.Network
	address, err := conf.reachable()
	if err != nil {
		return nil, err
	}
	req := wire.EnterRequest{Ticket: token.Ticket, Node: d.cfg.Name, Address: address, Zone: conf.Zone, API: conf.API,
		RecoveryMode: d.cfg.Settings.RecoveryMode, Shards: uint16(d.cfg.Settings.Shards), Replication: uint16(d.cfg.Settings.Replication), Certificate: csr}
	defer clear(req.Ticket[:])
	return req.Append(nil), nil
}

// joinAt sends the join request to one node. done reports whether the answer is final.
func (d *Door) joinAt(ctx context.Context, token *Token, addr string, request []byte) (done bool, err error) {
	body, root, err := cluster.AnonymousClient{Addr: addr, Pin: token.Pin, Now: d.cfg.Now, Sign: token.Sign}.Ask(ctx, request)
	if err != nil {
		if errors.Is(err, cluster.ErrPin) {
			return true, fmt.Errorf("the join token is of another cluster, or somebody is in between: %w", err)
		}
		return false, d.addClockOffset(ctx, err, addr, token.Pin)
	}
	var reply wire.EnterReply
	if err := reply.Decode(body); err != nil {
		return false, fmt.Errorf("join at %s: %w", addr, err)
	}
	if reply.Verdict != wire.Granted {
		return reply.Verdict.Final(), &Refusal{Verdict: reply.Verdict, By: addr, Text: reply.Text}
	}
	if reply.Cluster != token.Cluster {
		return true, fmt.Errorf("join at %s: it is of another cluster than the token", addr)
	}
	return true, d.saveJoin(&reply, addr, root)
}

// saveJoin stores the certificate and peers from a granted join. The TLS key was on disk before it was
// registered. The cluster's id is written last, because it marks the folder as a member's.
func (d *Door) saveJoin(reply *wire.EnterReply, addr string, shown *x509.Certificate) error {
	root, err := x509.ParseCertificate(reply.Root)
	if err != nil {
		return fmt.Errorf("join at %s: read root certificate: %w", addr, err)
	}
	if cert.KeyDigest(root) != cert.KeyDigest(shown) {
		return fmt.Errorf("join at %s: the root it gives has not the key it has shown", addr)
	}
	d.id = directory.ID(reply.Cluster)
	if err := d.installCertificate(slices.Clone(reply.Certificate), slices.Clone(reply.Root)); err != nil {
		return fmt.Errorf("join at %s: %w", addr, err)
	}
	err = d.cfg.Folder.Update(func(node *folder.Node) {
		node.Cluster, node.Peers = folder.Cluster(reply.Cluster), d.peers([]string{addr}, reply.Peers)
	})
	if err != nil {
		return err
	}
	d.cfg.Logger.Info("joined the cluster", "cluster", d.id.String(), "by", addr, "fingerprint", d.Fingerprint(), "pending", reply.Pending)
	return nil
}

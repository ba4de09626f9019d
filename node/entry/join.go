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

// ErrNotJoined is where a node ends that was made by a start with a join token which
// let it into no cluster.
var ErrNotJoined = errors.New("the node in this folder has not joined a cluster yet, and has no join token")

// Join has a node without a cluster taken into one by its join token. A node
// that has joined before goes on, and needs none.
func (d *Door) Join(ctx context.Context) error {
	if node := d.cfg.Folder.Node(); node.Joined() {
		if err := d.recall(); err != nil {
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
	return d.enterByToken(ctx)
}

// learnAddresses notes where the join token says that the cluster is: a node
// that was killed before it heard of the others, or whose others are all gone,
// has nobody else to ask for the keys.
func (d *Door) learnAddresses() error {
	token, err := ParseToken(d.cfg.JoinToken)
	if err != nil || token.Cluster != d.id {
		return nil // it is not used
	}
	token.Wipe()
	return d.cfg.Folder.Update(func(node *folder.Node) { node.Peers = d.peers(token.Addresses, node.Peers) })
}

// peers returns addresses of others as the folder keeps them.
func (d *Door) peers(addrs ...[]string) []string {
	own, _ := d.cfg.Network.reachable()
	peers := slices.DeleteFunc(slices.Concat(addrs...), func(peer string) bool { return peer == own })
	slices.Sort(peers)
	peers = slices.Compact(peers)
	return slices.Clone(peers[:min(len(peers), folder.MaxPeers)])
}

// Goal returns the cluster that the join token is of, the zero ID without one.
// What can't lead into any cluster is refused here, before anything is written.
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

// enterByToken shows the join token at its addresses, again and again, until
// one lets this node in, one refuses for good, or ctx ends. The folder knows
// the cluster once it returns.
func (d *Door) enterByToken(ctx context.Context) error {
	token, err := ParseToken(d.cfg.JoinToken)
	if err != nil {
		return err
	}
	defer token.Wipe()
	if err := d.papers.openKey(d.cfg.Folder, d.cfg.Random); err != nil {
		return err
	}
	request, err := d.enterRequest(token)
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
			done, err := d.enterAt(ctx, token, addr, request)
			if errors.Is(err, cluster.ErrPin) { // one old address may lead into another cluster by now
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
			faults = []error{refusal} // it says more than the addresses that are silent
		}
		if why := digitless(errors.Join(faults...)); why != told {
			told = why
			d.cfg.Logger.Warn("this node was not let in to the cluster yet; trying again", "error", errors.Join(faults...))
		}
		if err := wait.For(ctx, askEvery); err != nil {
			return errors.Join(append(faults, err)...)
		}
	}
}

// digitless returns the text of err without times and ports, which differ at every try.
func digitless(err error) string {
	return strings.Join(strings.FieldsFunc(fmt.Sprint(err), unicode.IsDigit), "")
}

// enterRequest says who this node is, and proves that it has its TLS key.
func (d *Door) enterRequest(token *Token) ([]byte, error) {
	csr, err := x509.CreateCertificateRequest(rand.Reader, &x509.CertificateRequest{}, d.papers.own())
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

// enterAt asks one node to be let in. done: the answer is final.
func (d *Door) enterAt(ctx context.Context, token *Token, addr string, request []byte) (done bool, err error) {
	body, root, err := cluster.Knock{Addr: addr, Pin: token.Pin, Now: d.cfg.Now, Sign: token.Sign}.Ask(ctx, request)
	if err != nil {
		if errors.Is(err, cluster.ErrPin) {
			return true, fmt.Errorf("the join token is of another cluster, or somebody is in between: %w", err)
		}
		return false, d.blameClock(ctx, err, addr, token.Pin)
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
	return true, d.entered(&reply, addr, root)
}

// entered keeps what a cluster gave this node. The key was on disk before it
// was registered; the cluster's name comes last, and with it the node belongs
// to it.
func (d *Door) entered(reply *wire.EnterReply, addr string, shown *x509.Certificate) error {
	root, err := x509.ParseCertificate(reply.Root)
	if err != nil {
		return fmt.Errorf("join at %s: read root certificate: %w", addr, err)
	}
	if cert.KeyDigest(root) != cert.KeyDigest(shown) {
		return fmt.Errorf("join at %s: the root it gives has not the key it has shown", addr)
	}
	d.id = directory.ID(reply.Cluster)
	if err := d.keepPapers(slices.Clone(reply.Certificate), slices.Clone(reply.Root)); err != nil {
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

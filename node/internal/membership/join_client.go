package membership

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/internal/wait"
	"cloakroom/node/folder"
	"cloakroom/node/internal/self"
	"cloakroom/node/internal/stage"
)

// ErrNotJoined is returned by [JoinClient.Join] if an earlier start created the folder but did not join a
// cluster, and this start has no join token.
var ErrNotJoined = errors.New("the node in this folder has not joined a cluster yet, and has no join token")

// JoinClient joins this node to a cluster. Only [JoinClient.Refusal] and [JoinClient.Faults] may be called
// concurrently.
type JoinClient struct {
	node     *self.Node
	members  *List
	certs    *Certificates
	token    []byte   // the text of the join token; may be empty
	names    []string // see Config.JoinNames
	settings JoinSettings
	accepted bool // a member has accepted the join token during this start
	refusal  atomic.Pointer[Refusal]
	faults   atomic.Pointer[[]Fault]
}

// Fault is the error of a request to join at one address.
type Fault struct {
	Addr string
	Err  error
}

// Faults returns the errors of the last round of requests to join.
func (c *JoinClient) Faults() []Fault {
	if faults := c.faults.Load(); faults != nil {
		return *faults
	}
	return nil
}

// HasToken reports whether the node was given a join token.
func (c *JoinClient) HasToken() bool { return len(c.token) > 0 }

// HasUnexpiredToken reports whether the node was given a join token that has not expired. It may have been used.
func (c *JoinClient) HasUnexpiredToken() bool {
	token, err := ParseJoinToken(c.token)
	if err != nil {
		return false
	}
	token.Wipe()
	return c.node.Now().Before(token.Expires)
}

// Joining reports whether this node may have been registered only a moment ago: during this start, or during an
// earlier one that was interrupted.
func (c *JoinClient) Joining() bool {
	_, sawDirectory := c.members.Saved()
	return c.accepted || !sawDirectory || c.certs.Unadmitted()
}

// Refusal returns why the cluster makes a running join wait, or nil.
func (c *JoinClient) Refusal() *Refusal { return c.refusal.Load() }

// Join joins a cluster with the configured join token. A node that is already a member needs no token,
// and only loads its list of members.
func (c *JoinClient) Join(ctx context.Context) error {
	if node := c.node.Folder.Node(); node.Joined() {
		if err := c.members.Load(); err != nil {
			return err
		}
		if !c.HasToken() {
			return nil
		}
		c.node.Logger.Info("this node has joined a cluster before: the join token is not used, but for its addresses",
			"cluster", directory.ID(node.Cluster).String())
		return c.learnAddresses()
	}
	c.node.Stage.Set(stage.Joining)
	if !c.HasToken() {
		return ErrNotJoined
	}
	return c.PresentToken(ctx)
}

// learnAddresses saves the addresses in the join token as peers. Otherwise a node would have nobody to ask
// for the keys if it was killed before it learned of its peers, or if they are all gone.
func (c *JoinClient) learnAddresses() error {
	token, err := ParseJoinToken(c.token)
	if err != nil || token.Cluster != c.node.ClusterID {
		return nil // a member ignores an unusable token
	}
	token.Wipe()
	return c.node.Folder.Update(func(node *folder.Node) { node.Peers = c.peers(token.Addresses, node.Peers) })
}

// peers merges lists of addresses for node.json: sorted, distinct, without this node's own, and at most
// folder.MaxPeers.
func (c *JoinClient) peers(addrs ...[]string) []string {
	own, _ := self.DialAddress(c.node.Network)
	peers := slices.DeleteFunc(slices.Concat(addrs...), func(peer string) bool { return peer == own })
	slices.Sort(peers)
	peers = slices.Compact(peers)
	return slices.Clone(peers[:min(len(peers), folder.MaxPeers)])
}

// ClusterOf returns the id of the join token's cluster, or the zero ID if there is no token. It refuses a
// malformed token, and a network address that others cannot dial, before anything is written to disk.
func ClusterOf(joinToken []byte, network *self.Network) (cluster directory.ID, err error) {
	if len(joinToken) == 0 {
		return cluster, nil
	}
	token, err := ParseJoinToken(joinToken)
	if err != nil {
		return cluster, fmt.Errorf("%w: %w", cloakroom.ErrJoinToken, err)
	}
	token.Wipe()
	_, err = self.DialAddress(network)
	return token.Cluster, err
}

// retryInterval is the pause between two rounds of requests to join.
const retryInterval = time.Second

// PresentToken presents the join token at each known address, repeatedly, until a node accepts it, a
// node gives a final refusal, or ctx ends. On success, node.json has the cluster's id.
func (c *JoinClient) PresentToken(ctx context.Context) error {
	token, err := ParseJoinToken(c.token)
	if err != nil {
		return err
	}
	defer token.Wipe()
	request, err := c.joinRequest(token)
	if err != nil {
		return err
	}
	defer clear(request)
	var logged string
	for {
		done, fault := c.joinRound(ctx, token, request)
		if done {
			c.refusal.Store(nil)
			c.accepted = fault == nil
			return fault
		}
		if why := withoutDigits(fault); why != logged {
			logged = why
			c.node.Logger.Warn("this node was not let in to the cluster yet; trying again", "error", fault)
		}
		if err := wait.For(ctx, retryInterval); err != nil {
			return errors.Join(fault, err)
		}
	}
}

// joinRound sends the join request to each address once. done reports whether the result is final.
func (c *JoinClient) joinRound(ctx context.Context, token *JoinToken, request []byte) (done bool, _ error) {
	var faults []Fault
	for addr, err := range c.addresses(ctx, token) {
		final := false
		if err == nil {
			final, err = c.joinAt(ctx, token, addr, request)
		}
		if final && !restsOnView(err) {
			return true, err
		}
		faults = append(faults, Fault{Addr: addr, Err: err})
	}
	c.faults.Store(&faults)

	refusal, final := chooseRefusal(faults)
	if final {
		return true, refusal
	}
	if allOfAnotherCluster(faults) {
		return true, faults[0].Err
	}
	if refusal == nil && ctx.Err() != nil {
		refusal = c.refusal.Load() // this round was cut short
	}
	c.refusal.Store(refusal)
	if refusal != nil {
		return false, refusal // a refusal says more than the failed dials
	}
	var errs []error
	for _, fault := range faults {
		errs = append(errs, fault.Err)
	}
	return false, errors.Join(errs...)
}

// restsOnView reports whether err is a final refusal that a member decides from its own view. That member may be
// behind the others, or cut off from them.
func restsOnView(err error) bool {
	refusal, refused := errors.AsType[*Refusal](err)
	return refused && (refusal.Verdict == wire.BadToken || refusal.Verdict == wire.Differs)
}

// chooseRefusal returns the refusal that says most about a round of requests to join, or nil if nobody refused.
// final reports whether it ends the join.
func chooseRefusal(faults []Fault) (_ *Refusal, final bool) {
	var differs, unknownToken, undecided *Refusal
	for _, fault := range faults {
		refusal, refused := errors.AsType[*Refusal](fault.Err)
		switch {
		case !refused: // the node was not reached
		case refusal.Verdict == wire.Differs:
			differs = refusal
		case refusal.Verdict == wire.BadToken:
			unknownToken = refusal
		case refusal.Text == SealedText:
			undecided = cmp.Or(undecided, refusal)
		case strings.HasPrefix(refusal.Text, Unconfirmed):
			undecided = refusal
		default:
			return refusal, false // this member has accepted the token and the settings
		}
	}
	switch {
	case differs != nil:
		return differs, true
	case unknownToken != nil:
		return unknownToken, true
	}
	return undecided, false
}

// allOfAnotherCluster reports whether every address showed another CA than the one that the join token pins.
func allOfAnotherCluster(faults []Fault) bool {
	for _, fault := range faults {
		if !errors.Is(fault.Err, cluster.ErrPin) {
			return false
		}
	}
	return true
}

// withoutDigits returns the text of err without digits, because times and ports differ at every try.
func withoutDigits(err error) string {
	return strings.Join(strings.FieldsFunc(fmt.Sprint(err), unicode.IsDigit), "")
}

// joinRequest encodes a request that identifies this node and proves that it has its TLS key.
func (c *JoinClient) joinRequest(token *JoinToken) ([]byte, error) {
	csr, err := c.certs.SigningRequest()
	if err != nil {
		return nil, fmt.Errorf("make request for a certificate: %w", err)
	}
	conf := c.node.Network
	address, err := self.DialAddress(conf)
	if err != nil {
		return nil, err
	}
	req := wire.EnterRequest{
		Ticket:       token.Ticket,
		Node:         c.node.Name,
		Address:      address,
		Zone:         conf.Zone,
		API:          conf.API,
		RecoveryMode: c.settings.RecoveryMode,
		Shards:       uint16(c.settings.Shards),
		Replication:  uint16(c.settings.Replication),
		Certificate:  csr,
	}
	defer clear(req.Ticket[:])
	return req.Append(nil), nil
}

// joinAt sends the join request to one node. done reports whether the answer is final.
func (c *JoinClient) joinAt(ctx context.Context, token *JoinToken, addr string, request []byte) (done bool, err error) {
	client := cluster.AnonymousClient{
		Addr:    addr,
		Pin:     token.Pin,
		Carrier: c.node.Carrier,
		Now:     c.node.Now,
		Sign:    token.Sign,
	}
	body, root, err := client.Ask(ctx, request)
	if err != nil {
		if errors.Is(err, cluster.ErrPin) { // not final, because an old address may belong to another cluster by now
			return false, fmt.Errorf("the join token is of another cluster, or somebody is in between: %w", err)
		}
		return false, AddClockOffset(ctx, c.node, err, addr, token.Pin)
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
	return true, c.saveJoin(&reply, addr, root)
}

// saveJoin stores the certificate and peers from a granted join. The TLS key was on disk before it was
// registered. The cluster's id is written last, because it marks the folder as a member's.
func (c *JoinClient) saveJoin(reply *wire.EnterReply, addr string, shown *x509.Certificate) error {
	root, err := x509.ParseCertificate(reply.Root)
	if err != nil {
		return fmt.Errorf("join at %s: read root certificate: %w", addr, err)
	}
	if cert.KeyDigest(root) != cert.KeyDigest(shown) {
		return fmt.Errorf("join at %s: the root it gives has not the key it has shown", addr)
	}
	c.node.ClusterID = directory.ID(reply.Cluster)
	if err := c.certs.Install(slices.Clone(reply.Certificate), slices.Clone(reply.Root)); err != nil {
		return fmt.Errorf("join at %s: %w", addr, err)
	}
	err = c.node.Folder.Update(func(node *folder.Node) {
		node.Cluster = folder.Cluster(reply.Cluster)
		node.Peers = c.peers([]string{addr}, reply.Peers)
	})
	if err != nil {
		return err
	}
	c.node.Logger.Info("joined the cluster", "cluster", c.node.ClusterID.String(), "by", addr,
		"fingerprint", c.certs.Fingerprint(), "pending", reply.Pending)
	return nil
}

// Package handover passes the cluster's keys from a running node to one that starts.
//
// A sealed node calls [Taker.AwaitKeys], which asks the other nodes until one gives the keys or the node is
// unsealed. On those nodes a [Giver] decides each request. DESIGN.md explains its checks. The keyring
// passes from guarded memory to guarded memory, encrypted for that one hand-over.
package handover

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/cert"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
	"cloakroom/node/internal/keys"
	"cloakroom/node/internal/membership"
	"cloakroom/node/internal/seal"
	"cloakroom/node/internal/self"
	"cloakroom/securemem/keyring"
)

// giveTimeout bounds the checks that a giver makes on a taker.
const giveTimeout = 8 * time.Second

// Giver answers requests for the keys. It asks callers to come back until the key manager may give them.
// It is safe for concurrent use.
type Giver struct {
	Verdicts membership.VerdictCounter // counts the answers to requests for the keys

	node     *self.Node
	keys     *keys.Manager
	members  *membership.List
	book     *membership.AddressBook
	sealer   *seal.Sealer
	unsealer *seal.Unsealer
	refusals refusalLog
	restarts sync.Map // :: node → the restart after which its name has not led to it at once
	undialed sync.Map // :: node → the uptime at which it last asked for the keys, and nothing answered at its address
}

// Config configures a [Taker] and a [Giver].
type Config struct {
	Node       *self.Node
	Keys       *keys.Manager
	Membership membership.Components
	Sealer     *seal.Sealer
	Unsealer   *seal.Unsealer

	MayLeaveLoopback bool // see node.Config
}

// New returns this node's two sides of a hand-over.
func New(cfg Config) (*Taker, *Giver) {
	m := cfg.Membership
	return &Taker{node: cfg.Node, keys: cfg.Keys, book: m.Book, certs: m.Certs, joiner: m.JoinClient, sealer: cfg.Sealer, unsealer: cfg.Unsealer,
			mayLeaveLoopback: cfg.MayLeaveLoopback},
		&Giver{node: cfg.Node, keys: cfg.Keys, book: m.Book, members: m.List, sealer: cfg.Sealer, unsealer: cfg.Unsealer}
}

// Serve answers a starting node's request for the keys. It decides, writes the audit entry, and
// only then encrypts the keys for that node.
func (g *Giver) Serve(ctx context.Context, from cluster.Peer, body []byte) ([]byte, error) {
	var req wire.KeysRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	if g.keys.Present() {
		g.book.NoteAnnouncement(from.Node, req.Address)
	}
	ctx, cancel := context.WithTimeout(ctx, giveTimeout)
	defer cancel()
	upToDate := g.listsAsMember(from.Node) || g.node.Cluster.CatchUp()
	reply := wire.KeysReply{}
	reply.Verdict, reply.Text = g.mayHaveKeys(ctx, from, &req)
	if reply.Verdict == wire.Granted {
		reply.Verdict, reply.Text = g.checkProgram(ctx, from, req.Address)
	}
	if reply.Verdict == wire.Copied {
		g.node.Cluster.NoteOldFolder(from)
		if old := g.node.Cluster.OldFolders(); old != nil && !old.Majority {
			reply.Text = "the node's folder is an old copy, and most nodes cannot serve. Ask " + g.node.Name + " what to do: cloakroom health"
		}
	}
	mayLag := !upToDate || g.node.Cluster.Stale(g.node.Cluster.LeasedView(), 0)
	if v := reply.Verdict; v.Final() && v != wire.Alive && mayLag {
		reply.Verdict = wire.NotNow
		reply.Text = membership.Unconfirmed + reply.Text
	}
	g.Verdicts.Add(reply.Verdict)
	if err := g.recordHandover(ctx, from, &reply); err != nil {
		reply.Verdict, reply.Text = wire.NotNow, "the audit log cannot be written"
	}
	if reply.Verdict == wire.Granted {
		if err := g.encryptKeys(from, req.Key, &reply); err != nil {
			g.node.Logger.Error("cannot hand the keys over", "node", from.Node, "error", err)
			reply = wire.KeysReply{Verdict: wire.NotNow, Text: "the keys could not be encrypted"}
		}
	}
	return reply.Append(nil), nil
}

// listsAsMember reports whether this node knows a node as registered and not removed. If not, its view may only lack
// that node's join.
func (g *Giver) listsAsMember(node string) bool {
	info, there := g.members.Registered(node)
	return there && info.State != directory.Removed
}

// recordHandover writes a hand-over, or its refusal, to the audit log and the log. A waiting node
// asks every second, so a repeated refusal is not written again.
func (g *Giver) recordHandover(ctx context.Context, from cluster.Peer, reply *wire.KeysReply) error {
	switch reply.Verdict {
	case wire.NotNow:
		return nil
	case wire.Granted:
		g.node.Logger.Info("the keys are handed over to a node that starts", "node", from.Node, "life", from.Incarnation, "fingerprint", cert.Fingerprint(from.Key))
	default:
		if !g.refusals.record(from.Node, from.Incarnation, reply.Verdict, g.node.Uptime()) {
			return nil
		}
		g.node.Logger.Warn("the keys were not handed over", "node", from.Node, "verdict", reply.Verdict.String(), "reason", reply.Text)
	}
	return membership.AuditPeer(ctx, g.node, from, "keys-give", reply.Verdict)
}

// mayHaveKeys decides a request for the keys. The asker must be the registered node, at its registered
// address. In addition, either a person has admitted it or its previous incarnation ended recently.
func (g *Giver) mayHaveKeys(ctx context.Context, from cluster.Peer, req *wire.KeysRequest) (wire.Verdict, string) {
	sealEpoch, ordered := g.sealer.Epoch()
	if !g.keys.MayGive() || ordered {
		return wire.NotNow, membership.SealedText
	}
	info, there := g.members.Registered(from.Node)
	_, saved := g.members.Saved()
	switch {
	case from.Node == g.node.Name:
		return wire.Alive, "this node is it, and runs"
	case !there && g.node.Cluster.Directory().Epoch == 0 && !saved:
		return wire.NotNow, "this node does not see the directory yet"
	case !there || info.State == directory.Removed:
		return wire.UnknownNode, membership.NonMemberText(g.node.Cluster.Known(), &info)
	case info.Key != directory.Digest(from.Key) || from.Key == [32]byte{}:
		return wire.Differs, "another TLS key is registered for the node: another folder has taken its place, so stop this one"
	case info.Incarnation == from.Incarnation:
		return wire.Alive, "this life of the node is registered, so it has the keys"
	case req.Boot <= info.Boot && info.Boot > 0:
		return wire.Copied, fmt.Sprintf("the node's folder says that this is start %d, and start %d was registered: it is a copy, or was put back from a backup. If the right one is lost, remove the node and start it with a new join token", req.Boot, info.Boot)
	case req.SealEpoch > sealEpoch:
		return wire.NotNow, "the cluster was sealed since: unseal one of its nodes with shares"
	case info.State == directory.Pending:
		return wire.Unadmitted, admitText(&info)
	case from.Waiting:
		return wire.NotNow, "it was admitted, and has to renew its certificate first: with the present one nobody can call it back"
	case req.Address != info.Address:
		return g.mayMove(ctx, from, info, req.Address)
	}
	if verdict, text := g.dialBack(ctx, from, &info); verdict != wire.Granted {
		return verdict, text
	}
	switch {
	case g.admittedOrRecent(&info), g.reopensWindow():
		return wire.Granted, ""
	case !g.node.Cluster.HasMajority():
		return wire.Unadmitted, unsealText
	}
	return wire.Unadmitted, admitText(&info)
}

// unsealText replaces the instruction for admitting a node while no admission can be decided.
const unsealText = "the running nodes are no majority, and so cannot admit it: " +
	"custodians must run `cloakroom unseal` at the node that waits"

// reopensWindow reports whether a member gets the keys however long it was down. This node could unseal itself again,
// which opens the hand-over window, but a restart would cost the people in its memory.
func (g *Giver) reopensWindow() bool {
	hasMajority := g.node.Cluster.HasMajority() && g.node.Cluster.MemoryShardsHaveMajority()
	return !hasMajority && g.unsealer.CanUnsealItself()
}

// checkProgram keeps the keys from a node whose program is too old to start in this cluster.
func (g *Giver) checkProgram(ctx context.Context, from cluster.Peer, addr string) (wire.Verdict, string) {
	refusal, err := g.node.Cluster.CheckSealedLevel(ctx, from, addr)
	switch {
	case err != nil:
		return wire.NotNow, fmt.Sprintf("it did not say at its registered address %s which level it knows: %s", addr, cause(err))
	case refusal != "":
		return wire.Unreadable, refusal // every release exits at this verdict, and prints the text
	}
	return wire.Granted, ""
}

// mayMove decides a request for the keys from a node that is not at its registered address. A copied folder
// looks the same, so two people must agree. Either an operator and a custodian have both named the address,
// or cluster.moved names it and custodians have admitted the node or unsealed this one.
func (g *Giver) mayMove(ctx context.Context, from cluster.Peer, info directory.NodeInfo, to string) (wire.Verdict, string) {
	if !directory.ValidAddress(to) {
		return wire.Unreadable, "its address is not host:port"
	}
	agreed := g.book.Agreed(&info, to)
	if !agreed && to != g.book.MovedTo(info.Name) {
		return wire.Differs, fmt.Sprintf("the node is registered at %s and says it is at %s. If you moved it, run at a node that has the keys: %s%s=%s", info.Address, to, membership.SetAddressCommand, info.Name, to)
	}
	if incarnation, there := g.members.Probe(ctx, &info); there && incarnation != from.Incarnation {
		return wire.Alive, fmt.Sprintf("a node called %s still runs at %s: has its folder been copied?", info.Name, info.Address)
	}
	info.Address = to
	if verdict, text := g.dialBack(ctx, from, &info); verdict != wire.Granted {
		return verdict, text
	}
	if !agreed && !admitted(&info, g.node.Cluster.Now()) && !g.unsealedWithin(g.members.HandoverWindow()) {
		return wire.Unadmitted, admitText(&info)
	}
	return wire.Granted, ""
}

// admitText returns the instruction for admitting a node.
func admitText(info *directory.NodeInfo) string {
	return fmt.Sprintf("a custodian has to admit it: cloakroom nodes admit %s %s (compare the fingerprint with the one that the node itself logs)",
		info.Name, cert.Fingerprint(info.Key))
}

// dialBack checks that the asker is the node that listens at info.Address. It also detects a previous
// incarnation that still runs, whether at that address or on a connection that was opened earlier.
func (g *Giver) dialBack(ctx context.Context, from cluster.Peer, info *directory.NodeInfo) (wire.Verdict, string) {
	who, err := g.node.Cluster.Identify(ctx, info.Address)
	g.undialed.Delete(info.Name)
	reached := err == nil && who.Node == from.Node
	switch {
	case !reached && g.nameMayLag(from, info):
		return wire.NotNow, NameLags(info.Address)
	case err != nil:
		if cause(err) == nothingAnswers {
			g.undialed.Store(info.Name, g.node.Uptime())
		}
		return wire.NotNow, fmt.Sprintf("it was not reached at its registered address %s: %v", info.Address, cause(err))
	case who.Node == from.Node && who.Incarnation == info.Incarnation:
		return wire.Alive, fmt.Sprintf("a node called %s runs at %s", info.Name, info.Address)
	case who.Node != from.Node || who.Incarnation != from.Incarnation || who.Key != from.Key:
		return wire.NotNow, fmt.Sprintf("another one answers at its registered address %s", info.Address)
	case g.node.Cluster.Ping(ctx, info.Name):
		return wire.Alive, fmt.Sprintf("%s runs, and somebody else answers at its address %s: has its folder been copied?", info.Name, info.Address)
	}
	return wire.Granted, ""
}

// CannotDial reports whether a node has just asked for the keys, and this one could not connect to its address.
func (g *Giver) CannotDial(node string) bool {
	at, failed := g.undialed.Load(node)
	return failed && g.node.Uptime()-at.(time.Duration) < 2*giveTimeout // the node asks the other nodes before it asks this one again
}

const nothingAnswers = "nothing answers there"

// cause says in a few words why a dial failed.
func cause(err error) string {
	if _, ok := errors.AsType[*net.DNSError](err); ok {
		return "the name does not resolve"
	}
	if errors.Is(err, cluster.ErrRefused) {
		return "the handshake there fails"
	}
	return nothingAnswers
}

// admissionTTL is how long a node has to fetch the keys after its admission.
const admissionTTL = time.Hour

// admitted reports whether the node's admission is still valid. An admission dated far in the future
// comes from a wrong clock and is invalid, or it would last until that date.
func admitted(info *directory.NodeInfo, now time.Time) bool {
	return info.Admitted != 0 && now.Sub(time.UnixMilli(info.Admitted)).Abs() < admissionTTL
}

// admittedOrRecent reports whether the node may have the keys without a further admission. That is so if
// it has a valid admission, or if this node heard its previous incarnation within the hand-over window.
// After a stop of the whole cluster no node has heard another. An unseal of this node then counts as an
// admission, for the length of the window.
func (g *Giver) admittedOrRecent(info *directory.NodeInfo) bool {
	if admitted(info, g.node.Cluster.Now()) {
		return true
	}
	window := g.members.HandoverWindow()
	if silent, heard := g.node.Cluster.SilentFor(info.Name, info.Incarnation); heard && info.Incarnation != "" {
		return silent < window
	}
	return g.unsealedWithin(window)
}

// unsealedWithin reports whether this node got its keys from an unseal less than window ago.
func (g *Giver) unsealedWithin(window time.Duration) bool {
	age, unsealed := g.keys.SinceUnseal()
	return unsealed && age < window
}

// Waits reports whether a node waits for a custodian's admission. Either it has just joined, or it
// restarted after the hand-over window and is asking this node for the keys.
func (g *Giver) Waits(info *directory.NodeInfo) bool {
	return info.State == directory.Pending ||
		info.State != directory.Removed && !admitted(info, g.node.Cluster.Now()) && g.refusals.waits(info.Name, info.Incarnation, g.node.Uptime())
}

// encryptKeys encrypts the keys for one taker and one connection.
func (g *Giver) encryptKeys(to cluster.Peer, public []byte, reply *wire.KeysReply) error {
	sealEpoch, ordered := g.sealer.Epoch()
	if ordered {
		return seal.ErrOrdered
	}
	return g.keys.Use(func(ring *keyring.Keyring) error {
		blob, err := ring.Encode()
		if err != nil {
			return err
		}
		defer blob.Destroy()
		reply.Version, reply.Hash, reply.SealEpoch = ring.Version(), ring.Hash(), sealEpoch
		parties := Parties{Cluster: g.node.ClusterID, Giver: g.node.Name, Taker: to.Node, Life: to.Incarnation, Bound: to.Bound}
		reply.Encapsulated, reply.Sealed, err = Encrypt(g.node.Memory, public, parties, blob)
		return err
	})
}

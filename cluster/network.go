package cluster

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/gossip"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// network is the cluster port. It knows where each node is and who may connect.
type network struct {
	*local
	*peer.Port    // nil if the node is alone
	tracker       *tracker
	checkCompared func(peer.Peer) error // see comparer.checkPeer

	gossip    *gossip.Gossip // nil if gossip is off
	voterList atomic.Pointer[voterList]
	calls     callCounts
}

// open opens the port, which passes RPCs to handle.
func (n *network) open(handle func(context.Context, Peer, uint8, []byte) ([]byte, error)) (err error) {
	conf := n.cfg.Network
	at := peer.Config{
		Cluster: [16]byte(n.cfg.ClusterID), Node: n.cfg.Node, Incarnation: n.life, Boot: n.boot(),
		Certificate: conf.Certificate, Roots: conf.Roots,
		Listen: conf.Listen, Advertise: conf.Advertise, Carrier: conf.Carrier,
		Now: n.cfg.Clock.Now, Logger: n.cfg.Logger,
		Resolve: n.resolve, Admit: n.admit, Handle: handle,
		Prove: conf.Gate.Prove, Guests: guestMethods(), Newcomers: newcomerMethods(), LateMethods: guestMethods(),
		Pin: n.pin, HandleAnonymous: conf.Gate.HandleAnonymous, Lineage: n.lineage, Superseded: n.supersede,
	}
	if conf.Gossip {
		if err := n.newGossip(&at); err != nil {
			return err
		}
	}
	n.Port, err = peer.Open(at)
	return err
}

// guestMethods returns the RPCs that are open to a caller that has only a certificate, even an
// expired one.
func guestMethods() []uint8 {
	return []uint8{uint8(wire.Ping), uint8(wire.Keys), uint8(wire.Renew), uint8(wire.OfferKeys)}
}

// newcomerMethods returns the RPCs that are open to a node that has the keys, but whose incarnation
// is not registered. A node without the keys is never registered. Otherwise a node that was refused
// the keys could be heard, restart, and ask for them as a member that has just restarted.
func newcomerMethods() []uint8 {
	return []uint8{uint8(wire.Join), uint8(wire.Ping), uint8(wire.Level), uint8(wire.ExchangeAddresses), uint8(wire.Compare)}
}

// voterList lists the directory's voters as another node reported them. It stands in for the view
// before this node has one, and while the local replica has lost its leader. It is ignored once
// the view has reached its epoch, because it may name incarnations that have ended.
type voterList struct {
	epoch   uint64 // of the view it was taken from
	members []wire.Member
}

// newerVoters returns the voterList's members if the list is newer than view, and nil otherwise.
func (n *network) newerVoters(view *directory.View) []wire.Member {
	if b := n.voterList.Load(); b.epoch > view.Epoch {
		return b.members
	}
	return nil
}

// findNewerVoter looks a node up in newerVoters.
func (n *network) findNewerVoter(view *directory.View, node string) (m wire.Member, ok bool) {
	for _, m := range n.newerVoters(view) {
		if m.Node == node {
			return m, true
		}
	}
	return m, false
}

// errUnknownNode refuses a caller that is not the registered incarnation of a node.
var errUnknownNode = fmt.Errorf("not a node of this cluster: %w", cloakroom.ErrDenied)

// resolve returns the address and the registered incarnation of a node.
func (n *network) resolve(node string) (addr, life string, ok bool) {
	if m, found := n.findNewerVoter(n.Directory(), node); found {
		return m.NodeAddress, m.Incarnation, true
	}
	info, found := n.latestView().Node(node)
	return info.Address, info.Incarnation, found && info.Active()
}

// admit returns an error unless life is the registered incarnation of node.
func (n *network) admit(node, life string) error {
	if _, now, ok := n.resolve(node); ok && now == life {
		return nil
	}
	return errUnknownNode
}

// errUnlisted refuses a replica that the directory does not list on the caller's node.
var errUnlisted = fmt.Errorf("not a replica of the group on that node: %w", cloakroom.ErrDenied)

// admitReplica returns an error unless replica id may connect to group g. The directory must list
// it in that group on the caller's node, either on disk or for the node's current incarnation.
func (n *network) admitReplica(g directory.GroupID, from peer.Peer, id string) error {
	node := from.Node
	if err := n.admit(node, from.Incarnation); err != nil {
		if g != directory.DirectoryGroup {
			return err
		}
		return n.admitReturning(from, id)
	}
	view := n.Directory()
	if m, ok := n.findNewerVoter(view, node); ok && g == directory.DirectoryGroup && m.ID == id {
		return nil
	}
	_, life, _ := n.resolve(node)
	if group, r, ok := n.latestView().Replica(id); ok && group == g && r.Node == node && (r.Durable || r.Incarnation == life) {
		return nil
	}
	return errUnlisted
}

// locate finds a replica of g by its virtual address. It does not find a replica that was in the
// memory of an incarnation that has ended.
func (n *network) locate(g directory.GroupID, addr string) (node, at, id string, ok bool) {
	view := n.Directory()
	if g == directory.DirectoryGroup {
		for _, m := range n.newerVoters(view) {
			if m.Address == addr {
				return m.Node, cmp.Or(n.movedAddr(m.Node), m.NodeAddress), m.ID, true
			}
		}
	}
	if group, r, found := n.latestView().ReplicaAt(addr); found {
		at, life, known := n.resolve(r.Node)
		if g == directory.DirectoryGroup {
			at = cmp.Or(n.movedAddr(r.Node), at)
		}
		return r.Node, at, r.ID, known && group == g && (r.Durable || life == r.Incarnation)
	}
	return "", "", "", false
}

// movedAddr returns the address that a node has moved to, or "". The directory needs it to elect
// the leader that registers the address. It is ignored while the registered incarnation is heard,
// so that an outdated entry cannot cut a running node off.
func (n *network) movedAddr(node string) string {
	if n.alone() || n.cfg.Network.Moved == nil {
		return ""
	}
	if info, _ := n.latestView().Node(node); n.tracker.isAlive(&info) {
		return ""
	}
	return n.cfg.Network.Moved(node)
}

// stream opens the stream layer of a replica.
func (n *network) stream(g *group, self replica.Identity) (*peer.Stream, error) {
	return n.Stream(peer.StreamConfig{
		Group: uint32(g.id), Generation: g.generation.Load(), Replica: self.ID, Address: self.Addr,
		Locate:      func(addr string) (node, at, id string, ok bool) { return n.locate(g.id, addr) },
		Admit:       func(from peer.Peer, id string) error { return n.admitReplica(g.id, from, id) },
		CheckDialed: n.checkDialed,
	})
}

// invoke calls a method on a node and decodes the reply.
func (n *network) invoke(ctx context.Context, node string, method wire.Method, request []byte, reply interface{ Decode([]byte) error }) error {
	n.calls.count(method)
	body, err := n.Call(ctx, node, uint8(method), request)
	if err == nil {
		if err = reply.Decode(body); err != nil {
			err = fmt.Errorf("%w: bad answer: %v", cloakroom.ErrOutcomeUnknown, err)
		}
	}
	if err != nil {
		return fmt.Errorf("ask %s to %s: %w", node, method, err)
	}
	return nil
}

// pin returns the digest of a node's registered TLS key.
func (n *network) pin(node string) (key [32]byte, ok bool) {
	view := n.latestView()
	if view.Epoch == 0 {
		if remembered := n.cfg.Network.Gate.Pin; remembered != nil {
			return remembered(node)
		}
		return key, false
	}
	info, _ := view.Node(node)
	return info.Key, info.Key != directory.Digest{}
}

// admitReturning returns an error unless an unregistered incarnation may connect with its directory
// replica from disk. A restarted node needs that to help elect the leader that will register it.
// Its previous incarnation must be silent, and its folder must not be a copy.
func (n *network) admitReturning(from peer.Peer, id string) error {
	view := n.latestView()
	info, ok := view.Node(from.Node)
	g, r, known := view.Replica(id)
	switch {
	case !ok || !info.Joined() || !known || g != directory.DirectoryGroup || r.Node != from.Node || !r.Durable:
		return errUnknownNode
	case n.tracker.isAlive(&info):
		return errUnknownNode // the previous incarnation still answers
	}
	return n.checkBoot(&info, from)
}

// checkBoot returns peer.ErrBoot if who is not the registered incarnation and its boot number is
// not above the registered one. A higher number counts only after a comparison, because an old copy
// can raise its number too.
func (n *network) checkBoot(info *directory.NodeInfo, who peer.Peer) error {
	switch {
	case info.Boot == 0 || who.Incarnation == info.Incarnation:
		return nil
	case who.Boot <= info.Boot:
		return peer.ErrBoot
	}
	return n.checkCompared(who)
}

// checkDialed applies checkBoot to a node that a local replica has dialed.
func (n *network) checkDialed(at peer.Peer) error {
	info, _ := n.latestView().Node(at.Node)
	return n.checkBoot(&info, at)
}

// lineage returns the recovery lineage that this node presents in handshakes.
func (n *network) lineage() (said peer.Lineage, known bool) {
	view := n.latestView()
	binary.BigEndian.PutUint32(said[:], view.Lineage.Serial)
	binary.BigEndian.PutUint64(said[4:], uint64(view.Lineage.At))
	copy(said[12:], view.Lineage.ID[:])
	return said, view.Epoch > 0
}

// supersede records that the node by has proven a newer recovery than this node's.
func (n *network) supersede(by string) {
	if !n.Superseded() {
		n.cfg.Logger.Error("another node went on from a newer recovery: this one stops answering, and keeps its folder", "node", by)
	}
	n.markSuperseded()
}

// callCounts counts outgoing RPCs by method.
type callCounts [wire.Last + 1]atomic.Uint64

func (c *callCounts) count(m wire.Method) {
	if int(m) < len(c) {
		c[m].Add(1)
	}
}

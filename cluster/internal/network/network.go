package network

import (
	"cmp"
	"context"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/gossip"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/peer"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// Network is the cluster port. It knows where each node is and who may connect.
type Network struct {
	Tracker *Tracker
	Router  *Router
	Monitor *Monitor

	local         *local.Node
	*peer.Port                          // nil if the node is alone
	checkCompared func(peer.Peer) error // see Open

	gossip    *gossip.Gossip // nil if gossip is off
	voterList atomic.Pointer[voterList]
	calls     callCounts
	questions map[string]func(context.Context, json.RawMessage) (any, error) // by name; see NewQuestion
}

// Config configures a [Network].
type Config struct {
	Local  *local.Node
	Groups *groups.Table
}

// New returns a network whose port is not open yet. The caller must close its Monitor.
func New(cfg Config) (n *Network, err error) {
	n = &Network{local: cfg.Local, questions: map[string]func(context.Context, json.RawMessage) (any, error){}}
	n.voterList.Store(&voterList{})
	n.Tracker = &Tracker{local: cfg.Local, groups: cfg.Groups, nodes: make(map[string]*peerState)}
	n.Router = &Router{local: cfg.Local, groups: cfg.Groups, tracker: n.Tracker, net: n}
	monitor := &Monitor{local: cfg.Local, groups: cfg.Groups, tracker: n.Tracker, net: n, router: n.Router}
	monitor.report = NewQuestion(n, "report", monitor.ownReport)
	monitor.sizes = NewQuestion(n, "sizes", monitor.ownUsage)
	monitor.links = NewQuestion(n, "links", monitor.serveLinks)
	monitor.platforms = NewQuestion(n, "platforms", monitor.ownPlatformReport)
	monitor.speed = NewQuestion(n, "speed", monitor.serveSpeed)
	monitor.rounds, err = confirm.New(confirm.Config{Ask: monitor.askToConfirm, Led: monitor.leadInfo, Here: monitor.answerQuestion, Now: cfg.Local.Config.Clock.Now})
	n.Monitor = monitor
	return n, err
}

// Open opens the port, which passes RPCs to handle. checkCompared returns an error for an
// unregistered incarnation whose folder may be an old copy.
func (n *Network) Open(handle func(context.Context, peer.Peer, uint8, []byte) ([]byte, error), checkCompared func(peer.Peer) error) (err error) {
	n.checkCompared = checkCompared
	conf := n.local.Config.Network
	at := peer.Config{
		Cluster:         [16]byte(n.local.Config.ClusterID),
		Node:            n.local.Name,
		Incarnation:     n.local.Incarnation,
		Boot:            n.local.Boot(),
		Certificate:     conf.Certificate,
		Roots:           conf.Roots,
		Listen:          conf.Listen,
		Advertise:       conf.Advertise,
		Carrier:         conf.Carrier,
		NonMembers:      conf.NonMembers,
		Now:             n.local.Config.Clock.Now,
		Logger:          n.local.Logger,
		Resolve:         n.resolve,
		Admit:           n.Admit,
		Handle:          handle,
		Prove:           conf.Hooks.Prove,
		Guests:          guestMethods(),
		Newcomers:       newcomerMethods(),
		LateMethods:     guestMethods(),
		Pin:             n.pin,
		HandleAnonymous: conf.Hooks.HandleAnonymous,
		Lineage:         n.lineage,
		Superseded:      n.supersede,
	}
	if conf.Gossip {
		if err := n.newGossip(&at); err != nil {
			return err
		}
	}
	n.Port, err = peer.Open(at)
	return err
}

// NodeInfo returns this incarnation's entry for the directory: its addresses, zone, boot number at
// the start, and the digest of its TLS key.
func (n *Network) NodeInfo() (directory.NodeInfo, error) {
	node, conf := directory.NodeInfo{Name: n.local.Name, Incarnation: n.local.Incarnation}, n.local.Config.Network
	if conf == nil {
		return node, nil
	}
	node.Address, node.Zone, node.API, node.Boot = n.Addr(), conf.Zone, conf.API, conf.Boot
	if conf.Boot == 0 {
		return node, nil
	}
	leaf, err := x509.ParseCertificate(conf.Certificate.Certificate[0])
	if err != nil {
		return node, fmt.Errorf("read certificate: %w", err)
	}
	node.Key = directory.Digest(peer.KeyOf(leaf))
	return node, nil
}

// guestMethods returns the RPCs that are open to a caller that has only a certificate, even an
// expired one.
func guestMethods() []uint8 {
	return []uint8{uint8(wire.Ping), uint8(wire.Keys), uint8(wire.Renew), uint8(wire.OfferKeys), uint8(wire.Seal), uint8(wire.Stall),
		uint8(wire.Level)}
}

// newcomerMethods returns the RPCs that are open to a node that has the keys, but whose incarnation
// is not registered. A node without the keys is never registered. Otherwise a node that was refused
// the keys could be heard, restart, and ask for them as a member that has just restarted.
func newcomerMethods() []uint8 {
	return []uint8{uint8(wire.Join), uint8(wire.Ping), uint8(wire.Level), uint8(wire.ExchangeAddresses), uint8(wire.Compare), uint8(wire.NewKeys)}
}

// voterList lists the directory's voters as another node reported them. It stands in for the view
// before this node has one, and while the local replica has lost its leader. It is ignored once
// the view has reached its epoch, because it may name incarnations that have ended.
type voterList struct {
	epoch   uint64 // epoch of the view that the list was taken from
	members []wire.Member
}

// NewerVoters returns the voterList's members if the list is newer than view, and nil otherwise.
func (n *Network) NewerVoters(view *directory.View) []wire.Member {
	if b := n.voterList.Load(); b.epoch > view.Epoch {
		return b.members
	}
	return nil
}

// SetVoters stores the directory's voters from a join reply, unless a newer list is known.
func (n *Network) SetVoters(epoch uint64, members []wire.Member) {
	if epoch > n.voterList.Load().epoch {
		n.voterList.Store(&voterList{epoch: epoch, members: members})
		n.Review()
	}
}

// findNewerVoter looks a node up in NewerVoters.
func (n *Network) findNewerVoter(view *directory.View, node string) (m wire.Member, ok bool) {
	for _, m := range n.NewerVoters(view) {
		if m.Node == node {
			return m, true
		}
	}
	return m, false
}

// errUnknownNode refuses a caller that is not the registered incarnation of a node.
var errUnknownNode = fmt.Errorf("not a node of this cluster: %w", cloakroom.ErrDenied)

// resolve returns the address and the registered incarnation of a node.
func (n *Network) resolve(node string) (addr, incarnation string, ok bool) {
	if m, found := n.findNewerVoter(n.local.Directory(), node); found {
		return m.NodeAddress, m.Incarnation, true
	}
	info, found := n.local.LatestView().Node(node)
	return info.Address, info.Incarnation, found && info.Active()
}

// Admit returns an error unless the directory registers that incarnation of node.
func (n *Network) Admit(node, incarnation string) error {
	if _, now, ok := n.resolve(node); ok && now == incarnation {
		return nil
	}
	return errUnknownNode
}

// errUnlisted refuses a replica that the directory does not list on the caller's node.
var errUnlisted = fmt.Errorf("not a replica of the group on that node: %w", cloakroom.ErrDenied)

// AdmitReplica returns an error unless replica id may connect to group g. The directory must list
// it in that group on the caller's node, either on disk or for the node's current incarnation.
func (n *Network) AdmitReplica(g directory.GroupID, from peer.Peer, id string) error {
	node := from.Node
	if err := n.Admit(node, from.Incarnation); err != nil {
		if g != directory.DirectoryGroup {
			return err
		}
		return n.admitReturning(from, id)
	}
	view := n.local.Directory()
	if m, ok := n.findNewerVoter(view, node); ok && g == directory.DirectoryGroup && m.ID == id {
		return nil
	}
	_, incarnation, _ := n.resolve(node)
	if group, r, ok := n.local.LatestView().Replica(id); ok && group == g && r.Node == node && (r.Durable || r.Incarnation == incarnation) {
		return nil
	}
	return errUnlisted
}

// Locate finds a replica of g by its virtual address. It does not find a replica that was in the
// memory of an incarnation that has ended.
func (n *Network) Locate(g directory.GroupID, addr string) (node, at, id string, ok bool) {
	view := n.local.Directory()
	if g == directory.DirectoryGroup {
		for _, m := range n.NewerVoters(view) {
			if m.Address == addr {
				return m.Node, cmp.Or(n.MovedAddr(m.Node), m.NodeAddress), m.ID, true
			}
		}
	}
	if group, r, found := n.local.LatestView().ReplicaAt(addr); found {
		at, incarnation, known := n.resolve(r.Node)
		if g == directory.DirectoryGroup {
			at = cmp.Or(n.MovedAddr(r.Node), at)
		}
		return r.Node, at, r.ID, known && group == g && (r.Durable || incarnation == r.Incarnation)
	}
	return "", "", "", false
}

// MovedAddr returns the address that a node has moved to, or "". Registering that address needs a leader of the directory, and
// electing one may need the moved node. The result is "" while the registered incarnation is heard, so that an outdated address
// cannot cut a running node off.
func (n *Network) MovedAddr(node string) string {
	if n.local.Alone() || n.local.Config.Network.Moved == nil {
		return ""
	}
	if info, _ := n.local.LatestView().Node(node); n.Tracker.IsAlive(&info) {
		return ""
	}
	return n.local.Config.Network.Moved(node)
}

// OpenStream opens the stream layer of a replica.
func (n *Network) OpenStream(g *groups.Group, self replica.Identity) (*peer.Stream, error) {
	return n.Stream(peer.StreamConfig{
		Group: uint32(g.ID), Generation: g.Generation.Load(), Replica: self.ID, Address: self.Addr,
		Locate:      func(addr string) (node, at, id string, ok bool) { return n.Locate(g.ID, addr) },
		Admit:       func(from peer.Peer, id string) error { return n.AdmitReplica(g.ID, from, id) },
		CheckDialed: n.checkDialed,
	})
}

// Ask calls a method on a member, and counts the call.
func (n *Network) Ask(ctx context.Context, node string, method wire.Method, request []byte) ([]byte, error) {
	n.calls.count(method)
	return n.Call(ctx, node, uint8(method), request)
}

// AskKeyHolder is Ask for the node at an address. Both nodes prove that they have the keys.
func (n *Network) AskKeyHolder(ctx context.Context, addr string, method wire.Method, request []byte) ([]byte, peer.Peer, error) {
	n.calls.count(method)
	return n.CallNew(ctx, addr, uint8(method), request)
}

// Calls returns how often this node has called a method.
func (n *Network) Calls(method wire.Method) uint64 { return n.calls[method].Load() }

// Invoke calls a method on a node and decodes the reply.
func (n *Network) Invoke(ctx context.Context, node string, method wire.Method, request []byte, reply interface{ Decode([]byte) error }) error {
	body, err := n.Ask(ctx, node, method, request)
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
func (n *Network) pin(node string) (key [32]byte, ok bool) {
	view := n.local.LatestView()
	if view.Epoch == 0 {
		if remembered := n.local.Config.Network.Hooks.Pin; remembered != nil {
			return remembered(node)
		}
		return key, false
	}
	if n.mayHaveNewKey(view, node) {
		return key, false
	}
	info, _ := view.Node(node)
	return info.Key, info.Key != directory.Digest{}
}

// mayHaveNewKey reports whether a member has said that node votes in the directory with a replica that view lacks.
// It may then have been replaced, and may be the leader, which alone can send the entry with its new key. Until the
// view has caught up, it counts like a node that the view does not list. It must still prove the cluster's keys.
func (n *Network) mayHaveNewKey(view *directory.View, node string) bool {
	voter, newer := n.findNewerVoter(view, node)
	if !newer {
		return false
	}
	_, _, listed := view.Replica(voter.ID)
	return !listed
}

// admitReturning returns an error unless an unregistered incarnation may connect with its directory
// replica from disk. A restarted node needs that to help elect the leader that will register it.
// Its previous incarnation must be silent, and its folder must not be a copy.
func (n *Network) admitReturning(from peer.Peer, id string) error {
	view := n.local.LatestView()
	info, ok := view.Node(from.Node)
	g, r, known := view.Replica(id)
	switch {
	case !ok || !info.Joined() || !known || g != directory.DirectoryGroup || r.Node != from.Node || !r.Durable:
		return errUnknownNode
	case n.Tracker.IsAlive(&info):
		return errUnknownNode // the previous incarnation still answers
	}
	return n.checkBoot(&info, from)
}

// checkBoot returns peer.ErrBoot if who is not the registered incarnation and its boot number is not above the registered one.
// With a higher number, the two nodes must still have compared their folders, because an old copy can raise its number too.
func (n *Network) checkBoot(info *directory.NodeInfo, who peer.Peer) error {
	switch {
	case info.Boot == 0 || who.Incarnation == info.Incarnation:
		return nil
	case who.Boot <= info.Boot:
		return peer.ErrBoot
	}
	return n.checkCompared(who)
}

// checkDialed applies checkBoot to a node that a local replica has dialed.
func (n *Network) checkDialed(at peer.Peer) error {
	info, _ := n.local.LatestView().Node(at.Node)
	return n.checkBoot(&info, at)
}

// lineage returns the recovery lineage that this node presents in handshakes.
func (n *Network) lineage() (said peer.Lineage, known bool) {
	view := n.local.LatestView()
	binary.BigEndian.PutUint32(said[:], view.Lineage.Serial)
	binary.BigEndian.PutUint64(said[4:], uint64(view.Lineage.At))
	copy(said[12:], view.Lineage.ID[:])
	return said, view.Epoch > 0
}

// supersede records that the cluster was recovered without this node, as the node named by has proven. This node stops answering.
func (n *Network) supersede(by string) {
	if !n.local.Superseded() {
		n.local.Logger.Error("another node went on from a newer recovery: this one stops answering, and keeps its folder", "node", by)
	}
	n.local.MarkSuperseded()
}

// callCounts counts outgoing RPCs by method.
type callCounts [wire.Last + 1]atomic.Uint64

func (c *callCounts) count(m wire.Method) {
	if int(m) < len(c) {
		c[m].Add(1)
	}
}

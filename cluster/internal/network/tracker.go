package network

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/gossip"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/wire"
)

// Tracker records when each node was last heard, and what it reported. It makes no calls itself.
type Tracker struct {
	local   *local.Node
	groups  *groups.Table
	Granted atomic.Int64 // running total of the record memory, in bytes, reserved for writes that this node led
	refusal atomic.Pointer[memoryRefusal]

	mu    sync.Mutex
	nodes map[string]*peerState
}

// peerState is the tracker's record of one node.
type peerState struct {
	incarnation  string   // the node's incarnation that this record describes
	firstSeen    int64    // the tick at which this node first knew that incarnation
	restarted    bool     // this node has known an earlier incarnation
	answered     bool     // the node has answered at least once
	predatesLead bool     // the node registered before this one became the directory's leader
	lastHeard    int64    // a tick, which setting a clock does not affect, or neverHeard
	free         int64    // free record memory, in bytes
	limit        int64    // total record memory; 0 if unknown
	usageAtPoll  Usage    // this node's own memory usage when it sent the poll that returned free
	leads        []uint32 // the groups that it led at the last ping
	diskFull     bool     // the node's disk is nearly full
	link         link

	stopped [wire.MaxGroups]bool // groups whose replica on that node did not confirm this node's leadership
}

// neverHeard is the lastHeard of an incarnation that this node has not heard yet.
const neverHeard = -1

// aliveTicks is how long a node counts as alive after it was heard.
const aliveTicks = 2

// RecordReply records a node's reply to the questions of a confirm round. asked is this node's
// usage when it sent them. said is nil if the node was only heard, and reported nothing.
func (tr *Tracker) RecordReply(node string, asked Usage, questions []confirm.Question, said *wire.ConfirmReply) {
	info, ok := tr.local.Directory().Node(node)
	if !ok {
		return
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.stateLocked(&info, tr.local.Ticks())
	v.answered, v.lastHeard = true, tr.local.Ticks()
	if said == nil {
		return
	}
	v.link.answeredAt, v.diskFull = v.lastHeard, said.DiskFull
	if said.Limit > 0 {
		v.free, v.limit, v.usageAtPoll = said.Free, said.Limit, asked
	}
	for i := range min(len(questions), len(said.Yes)) {
		v.stopped[questions[i].Group] = !said.Yes[i]
	}
}

// RecordGossip records that m has answered a gossip ping, if m is the registered incarnation.
func (tr *Tracker) RecordGossip(m gossip.Member) {
	if info, ok := tr.local.Directory().Node(m.Node); ok && info.Incarnation == m.Incarnation {
		tr.RecordReply(m.Node, Usage{}, nil, nil)
	}
}

// RecordJoin counts an incarnation that has just registered through this node as heard. Only its first join request counts: a
// node that nobody can reach keeps sending them, and would seem alive for ever.
func (tr *Tracker) RecordJoin(node, incarnation string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tick := tr.local.Ticks()
	if v := tr.stateLocked(&directory.NodeInfo{Name: node, Incarnation: incarnation}, tick); v.lastHeard == neverHeard {
		v.lastHeard = tick
	}
}

// stateLocked returns the record of a node's registered incarnation, and creates it if necessary.
// The caller holds mu.
func (tr *Tracker) stateLocked(info *directory.NodeInfo, tick int64) *peerState {
	v := tr.nodes[info.Name]
	if v == nil || v.incarnation != info.Incarnation {
		restarted := v != nil
		v = &peerState{incarnation: info.Incarnation, firstSeen: tick, lastHeard: neverHeard, link: link{calledAt: neverHeard, answeredAt: neverHeard}}
		v.restarted = restarted
		tr.nodes[info.Name] = v
	}
	return v
}

// BecameLeader is called when this node becomes the directory's leader. The nodes that it has never
// heard then count as silent, and not as just registered.
func (tr *Tracker) BecameLeader(view *directory.View, tick int64) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Active() {
			tr.stateLocked(n, tick).predatesLead = true
		}
	}
}

// IsAlive reports whether the registered incarnation of a node was heard recently.
func (tr *Tracker) IsAlive(info *directory.NodeInfo) bool {
	if info.Name == tr.local.Name {
		return info.Incarnation == tr.local.Incarnation
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[info.Name]
	return v != nil && v.incarnation == info.Incarnation && v.answered && tr.local.Ticks()-v.lastHeard <= aliveTicks
}

// Alive reports whether this node has recently heard the registered incarnation of a node.
func (tr *Tracker) Alive(node string) bool {
	info, ok := tr.local.Directory().Node(node)
	return ok && info.Active() && tr.IsAlive(&info)
}

// HeardSince reports whether a node has answered a poll since a tick.
func (tr *Tracker) HeardSince(node string, tick int64) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[node]
	return v != nil && v.link.answeredAt >= tick
}

// SilentFor returns how long an incarnation has been silent, and false if it was never heard.
func (tr *Tracker) SilentFor(node, incarnation string) (time.Duration, bool) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[node]
	if v == nil || v.incarnation != incarnation || v.lastHeard == neverHeard {
		return 0, false
	}
	return time.Duration(tr.local.Ticks()-v.lastHeard+1) * time.Second, true
}

// RecordLeads records the groups that a node leads.
func (tr *Tracker) RecordLeads(node string, groups []uint32) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if v := tr.nodes[node]; v != nil {
		v.leads = slices.Clone(groups)
	}
}

// RecordTransfer records a leadership transfer that happened after the last poll.
func (tr *Tracker) RecordTransfer(t placement.Transfer) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if v := tr.nodes[t.From]; v != nil {
		v.leads = slices.DeleteFunc(v.leads, func(g uint32) bool { return directory.GroupID(g) == t.Group })
	}
	if v := tr.nodes[t.To]; v != nil {
		v.leads = append(v.leads, uint32(t.Group))
	}
}

// AddLeaders adds the groups that live nodes have reported to lead, where known has no entry.
func (tr *Tracker) AddLeaders(view *directory.View, known map[directory.GroupID]string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		n := &view.Nodes[i]
		v := tr.nodes[n.Name]
		if v == nil || v.incarnation != n.Incarnation || !v.answered || tr.local.Ticks()-v.lastHeard > aliveTicks {
			continue
		}
		for _, g := range v.leads {
			if _, here := known[directory.GroupID(g)]; !here {
				known[directory.GroupID(g)] = n.Name
			}
		}
	}
}

// Liveness classifies the nodes for placement. A node is dead once it has been silent for
// Settings.DeadAfter, counted from the tick since at the earliest: a new leader of the directory may
// not have polled it before. deadAfter extends the limit for a node that others still hear.
func (tr *Tracker) Liveness(view *directory.View, since int64, deadAfter func(*directory.NodeInfo, int64) int64) placement.Health {
	s := placement.Health{Alive: make(map[string]bool), Dead: make(map[string]bool), DiskFull: make(map[string]bool), Slow: make(map[string]bool)}
	limit, now := int64(view.Settings.DeadAfter()/local.TickInterval), tr.local.Ticks()
	own := tr.groups.DiskNearlyFull()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if !n.Active() {
			continue
		}
		if n.Name == tr.local.Name {
			s.Alive[n.Name], s.DiskFull[n.Name] = true, own
			continue
		}
		v := tr.stateLocked(n, now)
		s.DiskFull[n.Name] = v.diskFull
		s.Slow[n.Name] = v.link.nodeSlow
		s.Alive[n.Name] = v.answered && now-v.lastHeard <= aliveTicks || !v.answered && !v.predatesLead && now-v.firstSeen <= aliveTicks // a new node counts as alive
		s.Dead[n.Name] = now-max(v.lastHeard, v.firstSeen, since) >= deadAfter(n, limit)
	}
	return s
}

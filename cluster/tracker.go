package cluster

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/confirm"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/gossip"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/wire"
)

// tracker records when each node was last heard, and what it reported. It makes no calls itself.
type tracker struct {
	*groups
	granted atomic.Int64 // total record memory ever claimed by writes that this node led
	refusal atomic.Pointer[memoryRefusal]

	mu    sync.Mutex
	nodes map[string]*peerState
}

// peerState is the tracker's record of one node.
type peerState struct {
	life         string   // the incarnation that this record describes
	firstSeen    int64    // the tick at which this node first knew that incarnation
	answered     bool     // it has answered at least once
	predatesLead bool     // it registered before this node became the directory's leader
	lastHeard    int64    // a tick, which setting a clock does not affect, or neverHeard
	free         int64    // record memory, bytes
	limit        int64    // total record memory; 0 if unknown
	usageAtPoll  usage    // this node's usage when it asked for free
	leads        []uint32 // the groups that it led at the last ping
	diskFull     bool     // its disk is nearly full

	stopped [wire.MaxGroups]bool // groups whose replica on that node did not confirm this node's leadership
}

// neverHeard is the lastHeard of an incarnation that this node has not heard yet.
const neverHeard = -1

// aliveTicks is how long a node counts as alive after it was heard.
const aliveTicks = 2

// recordReply records a node's reply to the questions of a confirm round. asked is this node's
// usage when it sent them. said is nil if the node was only heard, and reported nothing.
func (tr *tracker) recordReply(node string, asked usage, questions []confirm.Question, said *wire.ConfirmReply) {
	info, ok := tr.Directory().Node(node)
	if !ok {
		return
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.stateLocked(&info, tr.tickCount.Load())
	v.answered, v.lastHeard = true, tr.tickCount.Load()
	if said == nil {
		return
	}
	if v.diskFull = said.DiskFull; said.Limit > 0 {
		v.free, v.limit, v.usageAtPoll = said.Free, said.Limit, asked
	}
	for i := range min(len(questions), len(said.Yes)) {
		v.stopped[questions[i].Group] = !said.Yes[i]
	}
}

// recordGossip records that m has answered a gossip ping, if m is the registered incarnation.
func (tr *tracker) recordGossip(m gossip.Member) {
	if info, ok := tr.Directory().Node(m.Node); ok && info.Incarnation == m.Incarnation {
		tr.recordReply(m.Node, usage{}, nil, nil)
	}
}

// recordJoin records that an incarnation has just registered through this node.
func (tr *tracker) recordJoin(node, life string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tick := tr.tickCount.Load()
	tr.stateLocked(&directory.NodeInfo{Name: node, Incarnation: life}, tick).lastHeard = tick
}

// stateLocked returns the record of a node's registered incarnation, and creates it if necessary.
// The caller holds mu.
func (tr *tracker) stateLocked(info *directory.NodeInfo, tick int64) *peerState {
	v := tr.nodes[info.Name]
	if v == nil || v.life != info.Incarnation {
		v = &peerState{life: info.Incarnation, firstSeen: tick, lastHeard: neverHeard}
		tr.nodes[info.Name] = v
	}
	return v
}

// becameLeader is called when this node becomes the directory's leader. The nodes that it has never
// heard then count as silent, and not as just registered.
func (tr *tracker) becameLeader(view *directory.View, tick int64) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Active() {
			tr.stateLocked(n, tick).predatesLead = true
		}
	}
}

// isAlive reports whether the registered incarnation of a node was heard recently.
func (tr *tracker) isAlive(info *directory.NodeInfo) bool {
	if info.Name == tr.cfg.Node {
		return info.Incarnation == tr.life
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[info.Name]
	return v != nil && v.life == info.Incarnation && v.answered && tr.tickCount.Load()-v.lastHeard <= aliveTicks
}

// Alive reports whether this node has recently heard the registered incarnation of a node.
func (tr *tracker) Alive(node string) bool {
	info, ok := tr.Directory().Node(node)
	return ok && info.Active() && tr.isAlive(&info)
}

// heardSince reports whether a node has answered since a tick.
func (tr *tracker) heardSince(node string, tick int64) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[node]
	return v != nil && v.answered && v.lastHeard >= tick
}

// SilentFor returns how long this node has not heard an incarnation of a node. It counts ticks, and
// may overestimate by up to two seconds. It returns false if it has never heard that incarnation.
func (tr *tracker) SilentFor(node, life string) (time.Duration, bool) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[node]
	if v == nil || v.life != life || v.lastHeard == neverHeard {
		return 0, false
	}
	return time.Duration(tr.tickCount.Load()-v.lastHeard+1) * time.Second, true
}

// recordLeads records the groups that a node leads.
func (tr *tracker) recordLeads(node string, groups []uint32) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if v := tr.nodes[node]; v != nil {
		v.leads = slices.Clone(groups)
	}
}

// recordTransfer records a leadership transfer that happened after the last poll.
func (tr *tracker) recordTransfer(t placement.Transfer) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if v := tr.nodes[t.From]; v != nil {
		v.leads = slices.DeleteFunc(v.leads, func(g uint32) bool { return groupID(g) == t.Group })
	}
	if v := tr.nodes[t.To]; v != nil {
		v.leads = append(v.leads, uint32(t.Group))
	}
}

// addLeaders adds the groups that live nodes have reported to lead, where known has no entry.
func (tr *tracker) addLeaders(view *directory.View, known map[directory.GroupID]string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		n := &view.Nodes[i]
		v := tr.nodes[n.Name]
		if v == nil || v.life != n.Incarnation || !v.answered || tr.tickCount.Load()-v.lastHeard > aliveTicks {
			continue
		}
		for _, g := range v.leads {
			if _, here := known[groupID(g)]; !here {
				known[groupID(g)] = n.Name
			}
		}
	}
}

// liveness classifies the nodes for placement. A node is dead once it has been silent for
// Settings.DeadAfter, counted from the tick since at the earliest: a new leader of the directory may
// not have polled it before. deadAfter extends the limit for a node that others still hear.
func (tr *tracker) liveness(view *directory.View, since int64, deadAfter func(*directory.NodeInfo, int64) int64) placement.Health {
	s := placement.Health{Alive: make(map[string]bool), Dead: make(map[string]bool), DiskFull: make(map[string]bool)}
	limit, now := int64(view.Settings.DeadAfter()/tickInterval), tr.tickCount.Load()
	own := tr.diskNearlyFull() && view.Settings.Level > 0 // at cluster level 0 the other nodes do not report a full disk
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if !n.Active() {
			continue
		}
		if n.Name == tr.cfg.Node {
			s.Alive[n.Name], s.DiskFull[n.Name] = true, own
			continue
		}
		v := tr.stateLocked(n, now)
		s.DiskFull[n.Name] = v.diskFull
		s.Alive[n.Name] = v.answered && now-v.lastHeard <= aliveTicks || !v.answered && !v.predatesLead && now-v.firstSeen <= aliveTicks // or it has just registered
		s.Dead[n.Name] = now-max(v.lastHeard, v.firstSeen, since) >= deadAfter(n, limit)
	}
	return s
}

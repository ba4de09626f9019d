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

// pulse remembers when each node was last heard, and what it said of itself. It asks nobody.
type tracker struct {
	*groups
	granted atomic.Int64 // record memory that writes led here ever claimed, released or not
	refusal atomic.Pointer[memoryRefusal]

	mu    sync.Mutex
	nodes map[string]*peerState
}

// vitals are what a node last said of itself.
type peerState struct {
	life         string   // that was registered then
	firstSeen    int64    // the tick at which that life was first known here
	answered     bool     // it was heard at all
	predatesLead bool     // it registered before this node came to lead the directory
	lastHeard    int64    // when last, or unheard: ticks go on however clocks are set
	free         int64    // record memory, bytes
	limit        int64    // 0: not known
	usageAtPoll  usage    // of this node, when it asked
	leads        []uint32 // groups, when it was last asked
	diskFull     bool     // its disk is nearly full

	stopped [wire.MaxGroups]bool // groups whose replica there did not confirm the lead
}

// unheard is the tick of a life that was not heard here so far.
const neverHeard = -1

// alive is how many ticks a node counts as there after it was heard.
const aliveTicks = 2

// heard notes a node's answer to questions. asked is this node's usage when it sent them.
// said is nil if the node said nothing of itself.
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
	if v.diskFull = said.Crowded; said.Limit > 0 {
		v.free, v.limit, v.usageAtPoll = said.Free, said.Limit, asked
	}
	for i := range min(len(questions), len(said.Yes)) {
		v.stopped[questions[i].Group] = !said.Yes[i]
	}
}

// recordGossip notes that a life of a node has answered, if it is the registered one.
func (tr *tracker) recordGossip(m gossip.Member) {
	if info, ok := tr.Directory().Node(m.Node); ok && info.Life == m.Life {
		tr.recordReply(m.Node, usage{}, nil, nil)
	}
}

// met notes that a life of a node has just proven itself here.
func (tr *tracker) recordJoin(node, life string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tick := tr.tickCount.Load()
	tr.stateLocked(&directory.NodeInfo{Name: node, Life: life}, tick).lastHeard = tick
}

// of returns what is known of the registered life of a node. Its caller holds
// p.mu.
func (tr *tracker) stateLocked(info *directory.NodeInfo, tick int64) *peerState {
	v := tr.nodes[info.Name]
	if v == nil || v.life != info.Life {
		v = &peerState{life: info.Life, firstSeen: tick, lastHeard: neverHeard}
		tr.nodes[info.Name] = v
	}
	return v
}

// succeed counts the nodes that were never heard here as silent: this node has just come
// to lead the directory, and may not have listened before.
func (tr *tracker) becameLeader(view *directory.View, tick int64) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Seated() {
			tr.stateLocked(n, tick).predatesLead = true
		}
	}
}

// there reports whether the registered life of a node was heard lately.
func (tr *tracker) isAlive(info *directory.NodeInfo) bool {
	if info.Name == tr.cfg.Node {
		return info.Life == tr.life
	}
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[info.Name]
	return v != nil && v.life == info.Life && v.answered && tr.tickCount.Load()-v.lastHeard <= aliveTicks
}

// Alive reports whether the registered life of a node was heard lately by this
// one.
func (tr *tracker) Alive(node string) bool {
	info, ok := tr.Directory().Node(node)
	return ok && info.Seated() && tr.isAlive(&info)
}

// heardSince reports whether a node has answered since a tick.
func (tr *tracker) heardSince(node string, tick int64) bool {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[node]
	return v != nil && v.answered && v.lastHeard >= tick
}

// SilentFor returns for how long nothing was heard of a life of a node, by the
// ticks of this one, a second or two too long. false: it was never heard here.
func (tr *tracker) SilentFor(node, life string) (time.Duration, bool) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	v := tr.nodes[node]
	if v == nil || v.life != life || v.lastHeard == neverHeard {
		return 0, false
	}
	return time.Duration(tr.tickCount.Load()-v.lastHeard+1) * time.Second, true
}

// leading notes which groups a node leads.
func (tr *tracker) recordLeads(node string, groups []uint32) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if v := tr.nodes[node]; v != nil {
		v.leads = slices.Clone(groups)
	}
}

// moved notes a lead that moved since the nodes were asked.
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

// addLeaders fills the gaps in known with what the nodes lately said that they lead.
func (tr *tracker) addLeaders(view *directory.View, known map[directory.GroupID]string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		n := &view.Nodes[i]
		v := tr.nodes[n.Name]
		if v == nil || v.life != n.Life || !v.answered || tr.tickCount.Load()-v.lastHeard > aliveTicks {
			continue
		}
		for _, g := range v.leads {
			if _, here := known[groupID(g)]; !here {
				known[groupID(g)] = n.Name
			}
		}
	}
}

// sight is what this node sees of the others. One is dead if it was silent for as long as
// the settings say, in which this node led the directory all the time: a new leader may
// not have listened before. One that others still hear gets more time.
func (tr *tracker) liveness(view *directory.View, since int64, deadAfter func(*directory.NodeInfo, int64) int64) placement.Sight {
	s := placement.Sight{Alive: make(map[string]bool), Dead: make(map[string]bool), Crowded: make(map[string]bool)}
	limit, now := int64(view.Settings.DeadAfter()/tickInterval), tr.tickCount.Load()
	own := tr.diskNearlyFull() && view.Settings.Level > 0 // below it the others do not say so of themselves
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if !n.Seated() {
			continue
		}
		if n.Name == tr.cfg.Node {
			s.Alive[n.Name], s.Crowded[n.Name] = true, own
			continue
		}
		v := tr.stateLocked(n, now)
		s.Crowded[n.Name] = v.diskFull
		s.Alive[n.Name] = v.answered && now-v.lastHeard <= aliveTicks || !v.answered && !v.predatesLead && now-v.firstSeen <= aliveTicks // it has just registered
		s.Dead[n.Name] = now-max(v.lastHeard, v.firstSeen, since) >= deadAfter(n, limit)
	}
	return s
}

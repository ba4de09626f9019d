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
type pulse struct {
	*groups
	granted atomic.Int64 // record memory that writes led here ever claimed, released or not
	refusal atomic.Pointer[memoryRefusal]

	mu    sync.Mutex
	nodes map[string]*vitals
}

// vitals are what a node last said of itself.
type vitals struct {
	life    string   // that was registered then
	first   int64    // the tick at which that life was first known here
	spoke   bool     // it was heard at all
	old     bool     // it registered before this node came to lead the directory
	tick    int64    // when last, or unheard: ticks go on however clocks are set
	free    int64    // record memory, bytes
	limit   int64    // 0: not known
	asked   usage    // of this node, when it asked
	leads   []uint32 // groups, when it was last asked
	crowded bool     // its disk is nearly full

	stopped [wire.MaxGroups]bool // groups whose replica there did not confirm the lead
}

// unheard is the tick of a life that was not heard here so far.
const unheard = -1

// alive is how many ticks a node counts as there after it was heard.
const alive = 2

// heard notes a node's answer to questions. asked is this node's usage when it sent them.
// said is nil if the node said nothing of itself.
func (p *pulse) heard(node string, asked usage, questions []confirm.Question, said *wire.ConfirmReply) {
	info, there := p.Directory().Node(node)
	if !there {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.of(&info, p.ticked.Load())
	v.spoke, v.tick = true, p.ticked.Load()
	if said == nil {
		return
	}
	if v.crowded = said.Crowded; said.Limit > 0 {
		v.free, v.limit, v.asked = said.Free, said.Limit, asked
	}
	for i := range min(len(questions), len(said.Yes)) {
		v.stopped[questions[i].Group] = !said.Yes[i]
	}
}

// heardFrom notes that a life of a node has answered, if it is the registered one.
func (p *pulse) heardFrom(m gossip.Member) {
	if info, there := p.Directory().Node(m.Node); there && info.Life == m.Life {
		p.heard(m.Node, usage{}, nil, nil)
	}
}

// met notes that a life of a node has just proven itself here.
func (p *pulse) met(node, life string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	tick := p.ticked.Load()
	p.of(&directory.NodeInfo{Name: node, Life: life}, tick).tick = tick
}

// of returns what is known of the registered life of a node. Its caller holds
// p.mu.
func (p *pulse) of(info *directory.NodeInfo, tick int64) *vitals {
	v := p.nodes[info.Name]
	if v == nil || v.life != info.Life {
		v = &vitals{life: info.Life, first: tick, tick: unheard}
		p.nodes[info.Name] = v
	}
	return v
}

// succeed counts the nodes that were never heard here as silent: this node has just come
// to lead the directory, and may not have listened before.
func (p *pulse) succeed(view *directory.View, tick int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Seated() {
			p.of(n, tick).old = true
		}
	}
}

// there reports whether the registered life of a node was heard lately.
func (p *pulse) there(info *directory.NodeInfo) bool {
	if info.Name == p.cfg.Node {
		return info.Life == p.life
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.nodes[info.Name]
	return v != nil && v.life == info.Life && v.spoke && p.ticked.Load()-v.tick <= alive
}

// Alive reports whether the registered life of a node was heard lately by this
// one.
func (p *pulse) Alive(node string) bool {
	info, there := p.Directory().Node(node)
	return there && info.Seated() && p.there(&info)
}

// heardSince reports whether a node has answered since a tick.
func (p *pulse) heardSince(node string, tick int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.nodes[node]
	return v != nil && v.spoke && v.tick >= tick
}

// SilentFor returns for how long nothing was heard of a life of a node, by the
// ticks of this one, a second or two too long. false: it was never heard here.
func (p *pulse) SilentFor(node, life string) (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	v := p.nodes[node]
	if v == nil || v.life != life || v.tick == unheard {
		return 0, false
	}
	return time.Duration(p.ticked.Load()-v.tick+1) * time.Second, true
}

// leading notes which groups a node leads.
func (p *pulse) leading(node string, groups []uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if v := p.nodes[node]; v != nil {
		v.leads = slices.Clone(groups)
	}
}

// moved notes a lead that moved since the nodes were asked.
func (p *pulse) moved(t placement.Transfer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if v := p.nodes[t.From]; v != nil {
		v.leads = slices.DeleteFunc(v.leads, func(g uint32) bool { return groupID(g) == t.Group })
	}
	if v := p.nodes[t.To]; v != nil {
		v.leads = append(v.leads, uint32(t.Group))
	}
}

// addLeaders fills the gaps in known with what the nodes lately said that they lead.
func (p *pulse) addLeaders(view *directory.View, known map[directory.GroupID]string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range view.Nodes {
		n := &view.Nodes[i]
		v := p.nodes[n.Name]
		if v == nil || v.life != n.Life || !v.spoke || p.ticked.Load()-v.tick > alive {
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
func (p *pulse) sight(view *directory.View, since int64, patience func(*directory.NodeInfo, int64) int64) placement.Sight {
	s := placement.Sight{Alive: make(map[string]bool), Dead: make(map[string]bool), Crowded: make(map[string]bool)}
	limit, now := int64(view.Settings.DeadAfter()/timeStep), p.ticked.Load()
	own := p.crowded() && view.Settings.Level > 0 // below it the others do not say so of themselves
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if !n.Seated() {
			continue
		}
		if n.Name == p.cfg.Node {
			s.Alive[n.Name], s.Crowded[n.Name] = true, own
			continue
		}
		v := p.of(n, now)
		s.Crowded[n.Name] = v.crowded
		s.Alive[n.Name] = v.spoke && now-v.tick <= alive || !v.spoke && !v.old && now-v.first <= alive // it has just registered
		s.Dead[n.Name] = now-max(v.tick, v.first, since) >= patience(n, limit)
	}
	return s
}

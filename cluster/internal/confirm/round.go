package confirm

import "slices"

// state is the phase of a group's round.
type state uint8

const (
	idle     state = iota // no round is running, and no caller waits
	starting              // one goroutine is reading the group's term and voters, without the lock
	asking                // voters are being asked
)

// group is one group and its current round. It is guarded by Rounds.mu, except that the goroutine
// that starts a round owns lead, leads, leaderNode, yes and no while state is starting.
type group struct {
	number  uint32
	waiting []waiter // arrived after the round began; they share the next one

	state      state
	round      uint64 // counts rounds; an answer to an earlier one does not count
	current    []waiter
	lead       Lead
	leads      bool   // lead is valid
	leaderNode string // the leader's node, empty if the leader is no voter
	yes, no    int    // votes; a failed call counts as no
}

// waiter is one group that one caller waits for.
type waiter struct {
	caller *caller
	at     int // index into caller.ok
	term   uint64
}

// answer stores the result for the caller, and wakes the caller if it was the last one outstanding.
func (w *waiter) answer(yes bool) {
	c := w.caller
	if c.abandoned {
		return
	}
	c.ok[w.at] = yes
	c.left--
	if c.left == 0 {
		c.done <- struct{}{}
	}
}

// group returns the group of that number. The caller holds mu.
func (r *Rounds) group(number uint32) *group {
	g := r.groups[number]
	if g == nil {
		g = &group{number: number}
		r.groups[number] = g
	}
	return g
}

// begin fixes the callers of the next round: those waiting now share it, and later ones do not.
// The caller holds mu, and must call start afterwards.
func (g *group) begin() {
	g.current, g.waiting = g.waiting, g.current
	g.state = starting
	g.round++
}

// start reads the current state of the groups and asks their voters. It is called without mu, after
// begin, so every caller of these rounds arrived before the state is read.
func (r *Rounds) start(groups []*group) {
	for _, g := range groups {
		r.voteLocally(g)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	var again []*group
	for _, g := range groups {
		if r.askVoters(g) {
			again = append(again, g)
		}
	}
	if len(again) > 0 {
		r.startLater(again)
	}
}

// voteLocally reads the group's term and voters, and collects the votes of this node's replicas,
// including the leader. A voter whose node is unknown counts as no.
func (r *Rounds) voteLocally(g *group) {
	g.lead, g.leads = r.cfg.Led(g.number)
	g.leaderNode, g.yes, g.no = "", 0, 0
	if !g.leads {
		return
	}
	for i := range g.lead.Voters {
		if v := &g.lead.Voters[i]; v.Replica == g.lead.Self {
			g.leaderNode = v.Node
		}
	}
	for i := range g.lead.Voters {
		switch v := &g.lead.Voters[i]; {
		case v.Replica == g.lead.Self || v.Node == g.leaderNode && v.Node != "":
			g.vote(r.cfg.Here(Question{g.number, v.Replica, g.lead.Term}))
		case v.Node == "":
			g.vote(false)
		}
	}
}

// startLater starts rounds in a new goroutine. A round that needs no other node ends at once and begins the next, so one caller
// of Confirm could otherwise run rounds for later callers indefinitely. The caller holds mu.
func (r *Rounds) startLater(groups []*group) {
	r.running.Go(func() { r.start(groups) }) // after Close, these rounds answer no and no more begin
}

// askVoters answers no to the callers whose term is not the leader's, and enqueues the group for the
// nodes of its other voters. It reports true if the round ended without them, and the next round has
// begun and must be started. The caller holds mu.
func (r *Rounds) askVoters(g *group) bool {
	g.state = asking
	g.current = slices.DeleteFunc(g.current, func(w waiter) bool {
		over := r.closed || !g.leads || w.term != g.lead.Term
		if over {
			w.answer(false)
		}
		return over || w.caller.abandoned
	})
	if r.decide(g) {
		return g.state == starting
	}
	for i := range g.lead.Voters {
		if node := g.lead.Voters[i].Node; node != "" && node != g.leaderNode {
			r.enqueue(node, g)
		}
	}
	return false
}

func (g *group) vote(yes bool) {
	if yes {
		g.yes++
	} else {
		g.no++
	}
}

// decide ends the round if its outcome is known or it has no callers left, and begins the next round
// if callers are waiting. It reports whether the round has ended.
func (r *Rounds) decide(g *group) bool {
	voters := len(g.lead.Voters)
	quorum := voters/2 + 1
	if len(g.current) > 0 && g.yes < quorum && g.no <= voters-quorum {
		return false
	}
	g.answerAll(g.yes >= quorum)
	g.state = idle
	if r.closed {
		g.begin()
		g.answerAll(false)
		g.state = idle
	}
	if len(g.waiting) > 0 {
		g.begin()
	}
	return true
}

// answerAll answers all callers of the current round.
func (g *group) answerAll(yes bool) {
	for i := range g.current {
		g.current[i].answer(yes)
	}
	clear(g.current)
	g.current = g.current[:0]
}

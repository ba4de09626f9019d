package confirm

import (
	"context"
	"slices"
	"time"

	"cloakroom/internal/wait"
)

// peer is the queue of questions for one node. It makes one call of Ask at a time, with the questions
// of all groups. It is guarded by Rounds.mu, except where noted.
type peer struct {
	node    string
	busy    bool     // a goroutine is running Rounds.run for this peer
	pending []*group // groups to ask about, each once; their rounds may have ended by now

	// These describe the outstanding call. While busy is set, only the goroutine uses them.
	questions []Question
	asked     []asked
	next      []*group

	lastCall time.Time // when the last call began
	reading            // clock reading in the last answer
	heard    bool
}

// asked identifies the round that a question belongs to.
type asked struct {
	group *group
	round uint64
}

const (
	// retryDelay is the pause after a failed call to a node.
	retryDelay = 20 * time.Millisecond
	// maxCallAge is how long a node may go without a call while rounds run. After that it is called
	// even without questions, to read its clock, because faster nodes may always form the quorum.
	maxCallAge = 500 * time.Millisecond
)

// enqueue queues the group's round for a node, and starts the node's goroutine if necessary. The
// caller holds mu.
func (r *Rounds) enqueue(node string, g *group) {
	p := r.peers[node]
	if p == nil {
		p = &peer{node: node}
		r.peers[node] = p
	}
	if !slices.Contains(p.pending, g) {
		p.pending = append(p.pending, g)
	}
	if !p.busy {
		p.busy = true
		r.running.Go(func() { r.run(p) }) // ends when nothing is pending; Close cancels its call
	}
}

// run calls the node until nothing is pending.
func (r *Rounds) run(p *peer) {
	for r.prepareCall(p) {
		answer, reading, err := r.ask(p)
		r.mu.Lock()
		if err == nil {
			p.reading, p.heard = reading, true
		}
		r.count(p, answer.Yes)
		r.mu.Unlock()
		if len(p.next) > 0 {
			r.start(p.next)
		}
		if err != nil {
			wait.For(r.ctx, retryDelay) // Close ends the pause early
		}
	}
}

// prepareCall collects the questions of all pending rounds that are still open, and reports whether
// to call the node. Without questions it reports true only if the last call is older than maxCallAge.
// If it reports false, it also clears p.busy.
func (r *Rounds) prepareCall(p *peer) bool {
	now := r.cfg.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	p.questions, p.asked = p.questions[:0], p.asked[:0]
	for _, g := range p.pending {
		if g.state != asking {
			continue // the round has ended; a new round enqueues the group again
		}
		for i := range g.lead.Voters {
			if v := &g.lead.Voters[i]; v.Node == p.node {
				p.questions = append(p.questions, Question{g.number, v.Replica, g.lead.Term})
				p.asked = append(p.asked, asked{g, g.round})
			}
		}
	}
	age := now.Sub(p.lastCall) // negative if the clock was set back
	p.busy = len(p.questions) > 0 || len(p.pending) > 0 && (age < 0 || age >= maxCallAge)
	if p.busy {
		p.lastCall = now
	}
	clear(p.pending)
	p.pending = p.pending[:0]
	return p.busy
}

// ask sends the questions, and returns the answer and a reading of the node's clock.
func (r *Rounds) ask(p *peer) (Answer, reading, error) {
	ctx, cancel := context.WithTimeout(r.ctx, r.cfg.Timeout)
	defer cancel()
	sent := p.lastCall // prepareCall has just set it
	answer, err := r.cfg.Ask(ctx, p.node, p.questions)
	got := r.cfg.Now()
	if err != nil || len(answer.Yes) != len(p.questions) {
		return Answer{}, reading{}, errNoAnswer
	}
	return answer, newReading(sent, got, &answer), nil
}

// count adds the node's answers to their rounds. An empty yes counts as no for every question. It
// ignores an answer to an earlier round, whose question was sent before the current round's callers
// arrived. It leaves in p.next the groups whose next round has begun and must be started.
// The caller holds mu.
func (r *Rounds) count(p *peer, yes []bool) {
	p.next = p.next[:0]
	for i, a := range p.asked {
		g := a.group
		if g.state != asking || g.round != a.round {
			continue
		}
		g.vote(len(yes) > 0 && yes[i])
		if r.decide(g) && g.state == starting {
			p.next = append(p.next, g)
		}
	}
}

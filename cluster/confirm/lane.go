package confirm

import (
	"context"
	"slices"
	"time"

	"cloakroom/internal/wait"
)

// peer is the queue of questions for one node. It makes one call of Ask at a time, with the questions
// of all groups. It is guarded by Rounds.mu, except where noted.
type lane struct {
	node    string
	busy    bool     // a goroutine is running Rounds.run for this peer
	pending []*group // groups to ask about, each once; their rounds may have ended by now

	// These describe the outstanding call. While busy is set, only the goroutine uses them.
	questions []Question
	asked     []asked
	next      []*group

	tried   time.Time // when the last call began
	reading           // of the last answer
	heard   bool
}

// asked identifies the round that a question belongs to.
type asked struct {
	group *group
	round uint64
}

const (
	// retryDelay is the pause after a failed call to a node.
	rest = 20 * time.Millisecond
	// maxCallAge is how long a node may go without a call while rounds run. After that it is called
	// even without questions, to read its clock, because faster nodes may always form the quorum.
	stale = 500 * time.Millisecond
)

// enqueue queues the group's round for a node, and starts the node's goroutine if necessary. The
// caller holds mu.
func (r *Rounds) enlist(node string, g *group) {
	l := r.lanes[node]
	if l == nil {
		l = &lane{node: node}
		r.lanes[node] = l
	}
	if !slices.Contains(l.pending, g) {
		l.pending = append(l.pending, g)
	}
	if !l.busy {
		l.busy = true
		r.running.Go(func() { r.run(l) }) // ends when nothing is pending; Close cancels its call
	}
}

// run calls the node until nothing is pending.
func (r *Rounds) run(l *lane) {
	for r.take(l) {
		answer, reading, err := r.ask(l)
		r.mu.Lock()
		if err == nil {
			l.reading, l.heard = reading, true
		}
		r.count(l, answer.Yes)
		r.mu.Unlock()
		if len(l.next) > 0 {
			r.start(l.next)
		}
		if err != nil {
			wait.For(r.ctx, rest) //nolint:errcheck // Close ends the pause early
		}
	}
}

// prepareCall collects the questions of all pending rounds that are still open, and reports whether
// to call the node. Without questions it reports true only if the last call is older than maxCallAge.
// If it reports false, it also clears l.busy.
func (r *Rounds) take(l *lane) bool {
	now := r.cfg.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	l.questions, l.asked = l.questions[:0], l.asked[:0]
	for _, g := range l.pending {
		if g.state != asking {
			continue // the round has ended; a new round enqueues the group again
		}
		for i := range g.lead.Voters {
			if v := &g.lead.Voters[i]; v.Node == l.node {
				l.questions = append(l.questions, Question{g.number, v.Replica, g.lead.Term})
				l.asked = append(l.asked, asked{g, g.round})
			}
		}
	}
	age := now.Sub(l.tried) // negative if the clock was set back
	l.busy = len(l.questions) > 0 || len(l.pending) > 0 && (age < 0 || age >= stale)
	if l.busy {
		l.tried = now
	}
	clear(l.pending)
	l.pending = l.pending[:0]
	return l.busy
}

// ask sends the questions, and returns the answer and a reading of the node's clock.
func (r *Rounds) ask(l *lane) (Answer, reading, error) {
	ctx, cancel := context.WithTimeout(r.ctx, r.cfg.Timeout)
	defer cancel()
	sent := l.tried // just now
	answer, err := r.cfg.Ask(ctx, l.node, l.questions)
	got := r.cfg.Now()
	if err != nil || len(answer.Yes) != len(l.questions) {
		return Answer{}, reading{}, errNoAnswer
	}
	return answer, read(sent, got, &answer), nil
}

// count adds the node's answers to their rounds. An empty yes counts as no for every question. It
// ignores an answer to an earlier round, whose question was sent before the current round's callers
// arrived. It leaves in l.next the groups whose next round has begun and must be started.
// The caller holds mu.
func (r *Rounds) count(l *lane, yes []bool) {
	l.next = l.next[:0]
	for i, a := range l.asked {
		g := a.group
		if g.state != asking || g.round != a.round {
			continue
		}
		g.vote(len(yes) > 0 && yes[i])
		if r.decide(g) && g.state == starting {
			l.next = append(l.next, g)
		}
	}
}

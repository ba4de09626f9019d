// Package confirm proves, for the Raft groups that this node leads, that no newer leader existed
// when a call began. Linearizable reads and read leases need that proof. A round asks each voter of the
// group's latest configuration, by replica identity, whether its term is still at most the leader's.
// A quorum of yes is the proof (see DESIGN.md).
//
// Create one [Rounds] per node with [New], and call [Rounds.Confirm]. Callers that arrive while a
// group's round is running share the next round. One call of [Config.Ask] carries the questions of all
// groups to a node, and each node has at most one call outstanding. The answers also carry the nodes'
// wall clocks, from which [Median] computes shard time.
//
// The package sees no record token and no record, and leaves the transport to Config.Ask. Rounds is safe for
// concurrent use.
package confirm

import (
	"context"
	"errors"
	"sync"
	"time"
)

// Voter is one voter of a group and the node it lives on.
type Voter struct {
	Replica string
	Node    string // empty if unknown; the voter then cannot be asked
}

// Lead describes a group that this node leads.
type Lead struct {
	Term   uint64
	Self   string  // the leading replica, which is on this node
	Voters []Voter // voters of the latest configuration, committed or not; never changed afterwards
}

// Question asks a node whether it has exactly this Replica, the replica is not parked (out of
// service after a fault), and its current Raft term is at most Term.
type Question struct {
	Group   uint32
	Replica string
	Term    uint64
}

// Answer is a node's reply to a list of questions.
type Answer struct {
	Yes []bool    // one for each question
	Now time.Time // the node's wall clock
}

// Want asks [Rounds.Confirm] whether Term is still the newest term of Group.
type Want struct {
	Group uint32
	Term  uint64
}

// Config configures [Rounds].
type Config struct {
	// Ask sends questions to a node. It must not retain ctx or questions, and must return soon after
	// ctx ends. The node must inspect its replicas after the questions have arrived.
	Ask func(ctx context.Context, node string, questions []Question) (Answer, error)
	// Led returns the current state of a group, and false if this node does not lead it. It is called
	// in every round, with no lock held.
	Led func(group uint32) (Lead, bool)
	// Here answers a question about a local replica, as this node would answer a peer. That includes
	// the leader's own vote. It must read the replica's current Raft term, not the term remembered from
	// its election. It is called with no lock held.
	Here func(Question) bool
	// Now is the wall clock of this node.
	Now func() time.Time
	// Timeout bounds one call of Ask; default 500 ms.
	Timeout time.Duration
}

const defaultTimeout = 500 * time.Millisecond

// check fills defaults and reports every fault.
func (c *Config) check() error {
	if c.Timeout == 0 {
		c.Timeout = defaultTimeout
	}
	var faults []error
	fault := func(bad bool, text string) {
		if bad {
			faults = append(faults, errors.New("confirm: "+text))
		}
	}
	fault(c.Ask == nil, "Ask is missing")
	fault(c.Led == nil, "Led is missing")
	fault(c.Here == nil, "Here is missing")
	fault(c.Now == nil, "Now is missing")
	fault(c.Timeout < 0, "Timeout is negative")
	return errors.Join(faults...)
}

// Rounds runs the confirm rounds of one node.
type Rounds struct {
	cfg     Config
	ctx     context.Context // the parent context of every Ask; Close cancels it
	cancel  context.CancelFunc
	running sync.WaitGroup // the goroutines of peers and of startLater; added to only under mu
	callers *sync.Pool     // pool of *caller; holds only those that no round refers to

	mu     sync.Mutex
	closed bool
	groups map[uint32]*group // every group ever passed to Confirm
	peers  map[string]*peer  // peers by node name; never removed
}

// New returns an idle Rounds.
func New(cfg Config) (*Rounds, error) {
	if err := cfg.check(); err != nil {
		return nil, err
	}
	r := &Rounds{cfg: cfg, groups: map[uint32]*group{}, peers: map[string]*peer{}}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	r.callers = new(sync.Pool) // not embedded: the runtime retains a pool for a while, and would retain r too
	r.callers.New = func() any { return &caller{done: make(chan struct{}, 1)} }
	return r, nil
}

// Close cancels all calls of Ask and waits for them. Waiting and later calls of Confirm get a no.
func (r *Rounds) Close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.cancel()
	r.running.Wait()
}

// caller is one call of Confirm.
type caller struct {
	starts []*group // the groups whose rounds this call must start; kept to reuse the memory

	// Guarded by Rounds.mu.
	ok        []bool
	left      int           // wants without an answer
	abandoned bool          // the caller's ctx has ended, so ok must not be written
	done      chan struct{} // capacity 1; signalled when left is 0
}

// Confirm sets ok[i] to true if, at the time of the call, group want[i].Group had no leader of a term
// above want[i].Term anywhere. ok must be as long as want. Confirm returns when a round that began after
// the call has ended for each group, or when ctx ends. A group without an answer by then gets a no.
//
// A false in ok proves nothing: the quorum may be unreachable, or the term may be over. It can come immediately, but a group
// whose voters are unreachable fails at most one round every 20 ms.
func (r *Rounds) Confirm(ctx context.Context, want []Want, ok []bool) {
	ok = ok[:len(want)]
	clear(ok)
	if len(want) == 0 || ctx.Err() != nil {
		return
	}
	c := r.callers.Get().(*caller)
	c.ok, c.left, c.starts = ok, len(want), c.starts[:0]
	r.mu.Lock()
	if r.closed {
		r.mu.Unlock()
		return
	}
	for i, w := range want {
		g := r.group(w.Group)
		g.waiting = append(g.waiting, waiter{c, i, w.Term})
	}
	// Begin rounds only after all waiters are queued, because want may name a group twice.
	for _, w := range want {
		if g := r.groups[w.Group]; g.state == idle {
			g.begin()
			c.starts = append(c.starts, g)
		}
	}
	r.mu.Unlock()
	r.start(c.starts)
	select {
	case <-c.done:
		c.ok = nil
		r.callers.Put(c)
	case <-ctx.Done():
		r.mu.Lock()
		c.abandoned = true // rounds may still refer to c, so it does not return to the pool
		r.mu.Unlock()
	}
}

// Package history records the answers that a store gave to its clients, and
// checks afterwards whether a correct store could have given them.
//
// A subject is a register. It starts absent, goes through versions, each made by
// exactly one write, and may end erased for good. There is a model for each kind
// of read: [Register] for linearizable reads, [Lease] for reads under a lease.
// Porcupine looks for an order of the operations that explains the answers.
//
// Take the times of each operation from [History.Now], record it with [History.Add], and call
// [History.Check] at the end. A History is safe for concurrent use. The package knows nothing of
// nodes, networks or values, so simulations and tests with real nodes both use it.
package history

import (
	"fmt"
	"math"
	"sync"
	"time"
)

// State is the state that an operation wrote or saw: one of the constants below, or the
// version that one write created.
type State uint64

const (
	// Absent is the initial state of every subject. A subject never returns to it.
	Absent State = 0
	// Gone is a read's result that means absent or erased. It is never written.
	Gone State = math.MaxUint64 - 1
	// Erased is the final state.
	Erased State = math.MaxUint64
)

func (s State) String() string {
	switch s {
	case Absent:
		return "absent"
	case Gone:
		return "gone"
	case Erased:
		return "erased"
	}
	return fmt.Sprintf("v%d", uint64(s))
}

// Verb is what an operation does.
type Verb uint8

const (
	// Write gives a subject a state; an erasure is a write of Erased.
	Write Verb = 1 + iota
	// Read is a linearizable read, or another answer that came out of the log.
	Read
	// LeaseRead is a read under a lease.
	LeaseRead
)

// Never is the Return of an operation without an answer. Such an operation may have taken effect,
// may do so later, or never. Do not record a write that is known to have had no effect.
const Never time.Duration = math.MaxInt64

// Operation is one request of a client about a subject. Call is a time before the request was
// sent, and Return a time after its answer came, both on the history's clock.
type Operation struct {
	Subject int
	Verb    Verb
	State   State // written or seen
	Call    time.Duration
	Return  time.Duration

	// Index is a write's index in the log of the subject's shard, or the index that a read was told
	// to wait for. 0 means none. All indexes of a subject must belong to one generation.
	Index uint64
	// Swap makes the write conditional: it takes effect only if the state is From.
	Swap bool
	From State
	// Barrier marks a write whose acknowledgement promises that the old state is no longer served,
	// such as the removal of a field. It needs an Index. Erasures are always barriers, without this flag.
	Barrier bool
	// Confirmed marks a read by lease that saw Gone and has asked a leader. Such a read may not lag.
	Confirmed bool
	// Note is free text for failure reports, such as the node and its answer.
	Note string
}

func (o Operation) String() string {
	verb := map[Verb]string{Write: "wrote", Read: "read", LeaseRead: "read by lease"}[o.Verb]
	text := fmt.Sprintf("%v..", o.Call)
	if o.Return != Never {
		text += o.Return.String()
	}
	text += fmt.Sprintf(" %s %v", verb, o.State)
	if o.Swap {
		text += fmt.Sprintf(" upon %v", o.From)
	}
	if o.Index != 0 {
		text += fmt.Sprintf(" index %d", o.Index)
	}
	if o.Note != "" {
		text += " (" + o.Note + ")"
	}
	return text
}

// History collects the operations of all clients of a run.
type History struct {
	clock func() time.Duration

	mu   sync.Mutex // guards the fields below
	last time.Duration
	ops  []Operation
}

// New returns an empty history. clock returns the time since any fixed moment. It may stand still,
// but must never go back.
func New(clock func() time.Duration) *History { return &History{clock: clock} }

// Now returns the current time. Its results strictly increase even while the clock stands still,
// as a simulation's does, so they preserve the order of events.
func (h *History) Now() time.Duration {
	now := h.clock()
	h.mu.Lock()
	defer h.mu.Unlock()
	h.last = max(h.last+1, now)
	return h.last
}

// Add records an operation.
func (h *History) Add(op Operation) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.ops = append(h.ops, op)
}

// Operations returns the operations recorded so far.
func (h *History) Operations() []Operation {
	h.mu.Lock()
	defer h.mu.Unlock()
	return append([]Operation(nil), h.ops...)
}

// Check checks the operations recorded so far. See [Check].
func (h *History) Check(b Bounds) []Fault { return Check(h.Operations(), b) }

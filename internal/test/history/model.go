package history

import (
	"fmt"
	"time"

	"github.com/anishathalye/porcupine"
)

// Model is a consistency model against which a subject's operations are checked.
type Model uint8

const (
	// Register explains writes and linearizable reads: each takes place at one
	// moment between its call and its return.
	Register Model = 1 + iota
	// Lease explains writes and reads by lease. Such a read may show a state from up to
	// Bounds.Lease before its call. It must still see the write that it was told to wait for,
	// and any erasure that had been acknowledged.
	Lease
)

func (m Model) String() string { return map[Model]string{Register: "register", Lease: "lease"}[m] }

// step is an operation as the sequential register sees it.
type step struct {
	write, known bool // known: the write was acknowledged
	swap         bool
	from, state  State
	index        uint64 // log index of a write; 0: unknown
	need         uint64 // a read must see the write of this index
	reads        int    // how many reads saw the state that this step writes
	op           int    // position among the subject's operations
}

// register is the state of the sequential object.
type register struct {
	state        State
	index        uint64 // the highest log index among the writes applied so far
	pendingReads int    // reads of the state that have not been ordered yet
}

// apply returns the register after a step, and whether the step's answer is possible.
//
// A state never returns, so no write may replace it while reads of it remain. The search would
// find that out anyway, but only at the end of such a read, after trying every order of the
// steps in between.
func (r register) apply(s step) (register, bool) {
	switch {
	case s.write && s.known:
		fits := r.allows(s) && (s.index == 0 || s.index >= r.index)
		next, left := r.afterWrite(s)
		next.index = max(r.index, s.index)
		return next, fits && left
	case s.write && r.allows(s):
		return r.afterWrite(s)
	case s.write:
		return r, true
	case s.state == Gone:
		return r, (r.state == Absent || r.state == Erased) && r.index >= s.need
	}
	fits := r.state == s.state && r.index >= s.need
	r.pendingReads--
	return r, fits
}

// allows reports whether a write would take effect.
func (r register) allows(s step) bool {
	return (r.state != Erased || s.state == Erased) && (!s.swap || r.state == s.from)
}

// afterWrite returns the register after a write, and whether no read of the replaced state remains.
func (r register) afterWrite(s step) (register, bool) {
	if r.state == s.state {
		return r, true
	}
	return register{s.state, r.index, s.reads}, r.pendingReads == 0
}

// sequential returns Porcupine's model of the register, and a copy of the steps with the field
// reads filled in.
func sequential(steps []porcupine.Operation) (porcupine.Model, []porcupine.Operation) {
	reads := make(map[State]int)
	for _, o := range steps {
		if s := o.Input.(step); !s.write {
			reads[s.state]++
		}
	}
	told := make([]porcupine.Operation, len(steps))
	for i, o := range steps {
		s := o.Input.(step)
		if s.write {
			s.reads = reads[s.state]
		}
		o.Input = s
		told[i] = o
	}
	return porcupine.Model{
		Init: func() any { return register{pendingReads: reads[Absent]} },
		Step: func(state, input, _ any) (bool, any) {
			next, fits := state.(register).apply(input.(step))
			return fits, next
		},
		DescribeOperation: func(input, _ any) string { return fmt.Sprintf("%+v", input) },
	}, told
}

// search looks for an order of the steps.
func search(steps []porcupine.Operation, timeout time.Duration) porcupine.CheckResult {
	model, told := sequential(steps)
	return porcupine.CheckOperationsTimeout(model, told, timeout)
}

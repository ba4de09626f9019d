package history

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// Bounds are the parameters of a check.
type Bounds struct {
	// Lease is how stale a read by lease may be, on the history's clock.
	Lease time.Duration
	// Timeout is the timeout of the search for one subject. The default is one minute.
	Timeout time.Duration
}

// Fault is a subject whose operations a model can't explain.
type Fault struct {
	Subject int
	Model   Model
	What    string // description with every operation of the subject, in the order of their calls
}

func (f Fault) String() string { return fmt.Sprintf("subject %d, %v: %s", f.Subject, f.Model, f.What) }

// Check returns a fault for each subject whose operations no order explains. A malformed
// operation and a search that times out are faults too.
//
// Each version must be written only once, and no write may make a subject absent again.
func Check(ops []Operation, b Bounds) (faults []Fault) {
	if b.Timeout == 0 {
		b.Timeout = time.Minute
	}
	bySubject := make(map[int][]Operation)
	for _, op := range ops {
		bySubject[op.Subject] = append(bySubject[op.Subject], op)
	}
	for subject, ops := range bySubject {
		slices.SortStableFunc(ops, func(x, y Operation) int { return cmp.Compare(x.Call, y.Call) })
		what := malformed(ops)
		for _, m := range []Model{Register, Lease} {
			if what == "" {
				what = m.check(ops, b)
			}
			if what != "" {
				faults = append(faults, Fault{subject, m, what + "\n" + formatOperations(ops)})
				break
			}
		}
	}
	slices.SortFunc(faults, func(x, y Fault) int { return cmp.Compare(x.Subject, y.Subject) })
	return faults
}

func formatOperations(ops []Operation) string {
	var text strings.Builder
	for _, op := range ops {
		fmt.Fprintf(&text, "    %v\n", op)
	}
	return text.String()
}

// malformed describes the first invalid operation, or returns "".
func malformed(ops []Operation) string {
	written := make(map[State]bool)
	for _, op := range ops {
		bad := ""
		switch {
		case op.Verb < Write || op.Verb > LeaseRead:
			bad = "no verb"
		case op.Call > op.Return:
			bad = "over before it began"
		case op.Verb != Write && (op.Swap || op.Barrier || op.Return == Never):
			bad = "not something to note of a read"
		case op.Verb == Write && (op.State == Absent || op.State == Gone):
			bad = "not something to write"
		case op.Verb == Write && op.State != Erased && written[op.State]:
			bad = "written twice"
		case op.Barrier && op.Index == 0 && op.Return != Never:
			bad = "a barrier without an index"
		}
		if bad != "" {
			return fmt.Sprintf("%s: %v", bad, op)
		}
		written[op.State] = written[op.State] || op.Verb == Write
	}
	return ""
}

// check searches an order of the operations that the model covers, and returns "" if it finds
// one. Otherwise it names the first read that no order explains.
func (m Model) check(ops []Operation, b Bounds) string {
	steps := m.steps(ops, b)
	switch decide(steps, b.Timeout) {
	case porcupine.Ok:
		return ""
	case porcupine.Unknown:
		return fmt.Sprintf("no order found within %v, nor that there is none", b.Timeout)
	}
	var writes, reads []porcupine.Operation
	for _, s := range steps {
		if s.Input.(step).write {
			writes = append(writes, s)
		} else {
			reads = append(reads, s)
		}
	}
	slices.SortStableFunc(reads, func(x, y porcupine.Operation) int { return cmp.Compare(x.Return, y.Return) })
	n := sort.Search(len(reads), func(n int) bool { return decide(slices.Concat(writes, reads[:n]), b.Timeout) != porcupine.Ok })
	if n == 0 {
		return "no order explains the writes"
	}
	return fmt.Sprintf("nothing explains %v", ops[reads[n-1].Input.(step).op])
}

// steps returns the operations that the model covers, each with the interval in which it must
// have taken effect.
func (m Model) steps(ops []Operation, b Bounds) []porcupine.Operation {
	var steps []porcupine.Operation
	acked := ackedWritesOf(ops)
	for i, op := range ops {
		s := step{state: op.State, op: i}
		call := op.Call
		switch {
		case op.Verb == Write:
			s.write, s.known, s.swap, s.from, s.index = true, op.Return != Never, op.Swap, op.From, op.Index
			if !s.known {
				s.index = 0
			}
		case m == Register && op.Verb == Read:
			s.need = acked.needed(op)
		case m == Lease && op.Verb == LeaseRead:
			s.need = acked.needed(op)
			if !op.Confirmed {
				call -= b.Lease
			}
			if acked.erased < op.Call { // a read that begins after an acknowledged erasure takes effect after it
				call = max(call, acked.erased+1)
			}
		default:
			continue
		}
		if s.state == Gone && s.need > 0 {
			s.state = Erased // the read must see a write, so the subject was not absent
		}
		steps = append(steps, porcupine.Operation{Input: s, Call: int64(call), Return: int64(op.Return)})
	}
	return steps
}

// ackedWrites sums up the acknowledged writes: their indexes in ascending order (of the erasures
// only the first), the barriers among them, and the time when the first erasure returned.
type ackedWrites struct {
	indexes  []uint64
	barriers []Operation
	erased   time.Duration
}

func ackedWritesOf(ops []Operation) ackedWrites {
	k := ackedWrites{erased: Never}
	first := uint64(math.MaxUint64)
	for _, op := range ops {
		switch {
		case op.Verb != Write || op.Return == Never:
		case op.State == Erased:
			k.erased, first = min(k.erased, op.Return), min(first, op.Index)
		default:
			k.indexes = append(k.indexes, op.Index)
			if op.Barrier {
				k.barriers = append(k.barriers, op)
			}
		}
	}
	if first != math.MaxUint64 {
		k.indexes = append(k.indexes, first)
	}
	slices.Sort(k.indexes)
	return k
}

// needed returns the index of the last write that a read must see. A read must see the writes up to
// the index that it waited for, and every barrier that was acknowledged before its call.
func (k ackedWrites) needed(read Operation) (index uint64) {
	i, found := slices.BinarySearch(k.indexes, read.Index)
	if found {
		index = read.Index
	} else if i > 0 {
		index = k.indexes[i-1]
	}
	for _, b := range k.barriers {
		if b.Return < read.Call {
			index = max(index, b.Index)
		}
	}
	return index
}

// decide searches an order of the steps.
//
// A read that saw Gone saw the subject either absent or erased. A subject is absent before some
// moment and erased after a later one. So among the reads that matter (see frontier), the first
// few saw it absent and the rest erased. decide tries each such split, starting with the one that
// has the most absent reads.
func decide(steps []porcupine.Operation, timeout time.Duration) porcupine.CheckResult {
	var rest, gone []porcupine.Operation
	for _, o := range steps {
		if s := o.Input.(step); s.state == Gone {
			gone = append(gone, o)
		} else {
			rest = append(rest, o)
		}
	}
	gone = frontier(gone)
	end := time.Now().Add(timeout)
	try := func(absent, erased []porcupine.Operation) porcupine.CheckResult {
		left := time.Until(end)
		if left <= 0 {
			return porcupine.Unknown
		}
		return search(thin(slices.Concat(rest, withState(Absent, absent), withState(Erased, erased))), left)
	}
	absent := sort.Search(len(gone), func(i int) bool { return try(gone[:i+1], nil) != porcupine.Ok })
	result := porcupine.Illegal
	for ; absent >= 0; absent-- {
		switch r := try(gone[:absent], gone[absent:]); r {
		case porcupine.Ok:
			return r
		case porcupine.Unknown:
			result = r
		}
	}
	return result
}

// withState returns a copy of the reads in which each saw state.
func withState(state State, reads []porcupine.Operation) []porcupine.Operation {
	reads = slices.Clone(reads)
	for i := range reads {
		s := reads[i].Input.(step)
		s.state = state
		reads[i].Input = s
	}
	return reads
}

// frontier drops each read of Gone that is implied by another one, which was called later and
// returned earlier. The remaining reads are sorted by both call and return.
func frontier(gone []porcupine.Operation) (kept []porcupine.Operation) {
	slices.SortStableFunc(gone, func(x, y porcupine.Operation) int {
		return cmp.Or(cmp.Compare(x.Return, y.Return), cmp.Compare(y.Call, x.Call))
	})
	for _, o := range gone {
		if len(kept) == 0 || o.Call > kept[len(kept)-1].Call {
			kept = append(kept, o)
		}
	}
	return kept
}

// zone holds the positions of the three reads of one state that thin keeps.
type zone struct{ first, last, deep int } // the earliest return, the latest call, the highest needed index

// thin drops the steps that cannot change the verdict and would only lengthen the search.
//
// Each state holds during a single interval, because versions are written once, absent is the first
// state and erased the last. So of all reads that saw a state, the one that returned first bounds
// its beginning, the one that was called last bounds its end, and the one that needs the highest
// index says which writes must precede it (Gibbons and Korach, "Testing shared memories", 1997).
// An unanswered write of a state that nobody saw need not have taken effect.
func thin(steps []porcupine.Operation) []porcupine.Operation {
	zones := make(map[State]zone)
	relied := map[State]bool{Erased: true}
	for i, o := range steps {
		s := o.Input.(step)
		if s.write {
			relied[s.from] = relied[s.from] || s.swap
			continue
		}
		relied[s.state] = true
		z, seen := zones[s.state]
		if !seen || o.Return < steps[z.first].Return {
			z.first = i
		}
		if !seen || o.Call > steps[z.last].Call {
			z.last = i
		}
		if !seen || s.need > steps[z.deep].Input.(step).need {
			z.deep = i
		}
		zones[s.state] = z
	}
	var kept []porcupine.Operation
	for i, o := range steps {
		s := o.Input.(step)
		z := zones[s.state]
		if s.write && (s.known || relied[s.state]) || !s.write && (i == z.first || i == z.last || i == z.deep) {
			kept = append(kept, o)
		}
	}
	return kept
}

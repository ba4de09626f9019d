package node

import (
	"errors"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Budget is how a node divides the memory it may use.
type Budget struct {
	There   int64 // what the machine has, or the control group of the process allows
	Total   int64 // what the node goes by: half of a machine, or all that a control group allows
	Bounded bool  // by a control group: the kernel ends a process that goes beyond it
	Records int64 // sealed records, up to which deposits are taken
	Log     int   // of each group; a log may take twice as much for a moment
	Heap    int64 // everything else
}

const (
	leastHeap   = 64 << 20
	leastLog    = 1 << 20
	mostLog     = 64 << 20
	usualGroups = defaultShards + 1
	// leastRecords is what a node has for records however small the machine is.
	leastRecords = 8 << 20
)

// FindBudget divides what this process may use. A machine may have other work: half
// of it counts, while a control group is the node's alone.
func FindBudget() (Budget, error) {
	there, err := memlimit.FromCgroup()
	machine, unknown := memlimit.FromSystem()
	bounded := err == nil && (unknown != nil || there <= machine)
	if !bounded && unknown != nil {
		return Budget{}, errors.New("how much memory there is cannot be found out: say memory.limit")
	}
	total := there
	if !bounded {
		there, total = machine, machine/2
	}
	b := divide(int64(min(total, 1<<50)))
	b.There, b.Bounded = int64(min(there, 1<<50)), bounded
	return b, nil
}

// Whose says whose memory it is, for people.
func (b *Budget) Whose() string {
	if b.Bounded {
		return "the control group of this process"
	}
	return "this machine"
}

// divide sizes the parts. An eighth is for logs, a quarter for the heap.
func divide(total int64) Budget {
	b := Budget{Total: total, Heap: max(total/4, leastHeap)}
	b.Log = int(min(max(total/8/(2*usualGroups), leastLog), mostLog))
	b.Records = max(total-b.Heap-2*usualGroups*int64(b.Log), leastRecords)
	b.Records -= b.Records / spare
	return b
}

// spare is the part of the record memory that deposits leave free, as a divisor: a
// replica that loads its state, or catches up, is never stopped by the limit that
// holds for deposits.
const spare = 6

// FitMemory sizes a node by a budget, where nobody has said how much it may take.
func (cfg *Config) FitMemory(b Budget) {
	cfg.spareMemory = b.Records / (spare - 1)
	cfg.Memory.Limit, cfg.LogBudget = b.Records+cfg.spareMemory, b.Log
	debug.SetMemoryLimit(min(b.Heap, debug.SetMemoryLimit(-1))) // what GOMEMLIMIT says holds if it is less
}

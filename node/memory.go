package node

import (
	"errors"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Budget is how a node divides the memory it may use.
type Budget struct {
	There   int64 // what the machine has, or the control groups of the process allow
	Total   int64 // what the node goes by: all that its own control group allows, or else half of There
	Bounded bool  // by a control group: the kernel ends or stalls a process that goes beyond it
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

// FindBudget divides what this process may use. Its own control group is the node's alone.
// The machine and the control groups above may have other work, so half of them counts.
func FindBudget() (Budget, error) {
	own, shared := cgroupLimits(os.DirFS("/"))
	if lowest, err := memlimit.FromCgroup(); err == nil {
		shared = min(shared, lowest) // in version 1, it also knows the groups above a container
	}
	machine, err := memlimit.FromSystem()
	if err != nil {
		machine = noLimit
	}
	if min(machine, own, shared) == noLimit {
		return Budget{}, errors.New("how much memory there is cannot be found out: say memory.limit")
	}
	return budgetWithin(machine, own, shared), nil
}

// budgetWithin divides the lowest of three limits.
func budgetWithin(machine, own, shared uint64) Budget {
	there := min(machine, own, shared, 1<<50)
	total := there / 2
	if there == own {
		total = there
	}
	b := divide(int64(total))
	b.There, b.Bounded = int64(there), min(own, shared) <= machine
	return b
}

// Whose says whose memory it is, for people.
func (b *Budget) Whose() string {
	switch {
	case !b.Bounded:
		return "this machine"
	case b.Total == b.There/2:
		return "a control group above this process"
	}
	return "the control group of this process"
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

// readersBytes bounds the memory in which the audit log, and each budget, remembers who was read.
// A person takes a tenth as much there as in the records, so most of a full node's people fit.
func (cfg *Config) readersBytes() int { return int(max(cfg.Memory.Limit/16, 16<<20)) }

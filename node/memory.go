package node

import (
	"errors"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"cloakroom/cluster/directory"
	"cloakroom/internal/kdf"
)

// Budget is how a node divides the memory it may use.
type Budget struct {
	There   int64 // memory of the machine, or the limit of the process's control groups
	Total   int64 // memory to divide: all of There if its own control group sets that limit, or else half
	Bounded bool  // a control group sets the limit, so the kernel kills or stalls the process beyond it
	Records int64 // bytes for encrypted records; deposits are refused beyond it
	Log     int   // bytes for each group's log; a log may briefly take twice as much
	Heap    int64 // everything else
}

const (
	minHeap       = 64 << 20
	minLog        = 1 << 20
	maxLog        = 64 << 20
	defaultGroups = defaultShards + 1
	// minRecords is the record memory that a node gets however small the machine is.
	minRecords = 8 << 20
)

// FindBudget divides the memory that this process may use. The node takes the whole limit of its own
// control group, but only half of the machine or of an ancestor group, which may run other programs.
func FindBudget() (Budget, error) {
	own, shared := cgroupLimits(os.DirFS("/"))
	if lowest, err := memlimit.FromCgroup(); err == nil {
		shared = min(shared, lowest) // in cgroup v1 this also covers the groups above a container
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

// Whose names the source of the memory limit, for messages.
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
	b := Budget{Total: total, Heap: max(total/4, minHeap)}
	b.Log = int(min(max(total/8/(2*defaultGroups), minLog), maxLog))
	b.Records = max(total-b.Heap-2*defaultGroups*int64(b.Log), minRecords)
	b.Records -= b.Records / spareDivisor
	return b
}

// spareDivisor sets the part of the record memory that deposits leave free (one sixth). So the limit
// on deposits never stops a replica that loads its state or catches up.
const spareDivisor = 6

// FitMemory sets the memory limits in cfg, and the Go runtime's, from b. Use it when the operator has
// configured no limit.
func (cfg *Config) FitMemory(b Budget) {
	cfg.spareMemory = b.Records / (spareDivisor - 1)
	cfg.Memory.Limit, cfg.LogBudget = b.Records+cfg.spareMemory, b.Log
	debug.SetMemoryLimit(min(b.Heap, debug.SetMemoryLimit(-1))) // a lower GOMEMLIMIT stays in force
	cfg.slowWorkers = kdf.Workers()
}

// workerMemory returns how much record memory deposits leave free for the key derivations of slow fields: at most half.
// Memory.Limit stays as it is, so a node still loads all that it stored before the schema had such a field.
func (cfg *Config) workerMemory(fields []directory.Field) int64 {
	var each int64
	for i := range fields {
		if f := &fields[i]; f.Protection != "" && !f.Retired {
			each = max(each, kdf.WorkerBytes(f.KDF))
		}
	}
	return min(each*int64(cfg.slowWorkers), (cfg.Memory.Limit-cfg.spareMemory)/2)
}

// readersBytes bounds the memory in which the audit log, and each budget, remembers the subjects read.
// A subject takes a tenth as much there as in the records, so most subjects of a full node fit.
func (cfg *Config) readersBytes() int { return int(max(cfg.Memory.Limit/16, 16<<20)) }

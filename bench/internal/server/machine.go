package server

import (
	"os"
	"time"

	"github.com/prometheus/procfs"
)

// Load is processor time that this process and its descendants could not use. Only the difference of two readings has a meaning.
type Load struct {
	Processors int
	Stolen     time.Duration // the host did not run this machine's processors
	Others     time.Duration // other processes ran, or children that they have waited for
}

const (
	// kernelThread is PF_KTHREAD among the flags in proc_pid_stat(5).
	kernelThread = 0x200000
	// tick is the unit of the times there.
	tick = 10 * time.Millisecond
)

// ReadLoad returns the machine's counters. It sees only the processes of its own container, if it runs in one.
func ReadLoad() (Load, error) {
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return Load{}, err
	}
	machine, err := proc.Stat()
	if err != nil {
		return Load{}, err
	}
	processes, err := proc.AllProcs()
	if err != nil {
		return Load{}, err
	}
	stats := map[int]procfs.ProcStat{}
	for _, p := range processes {
		if stat, err := p.Stat(); err == nil { // it may have ended
			stats[p.PID] = stat
		}
	}
	return Load{
		Processors: len(machine.CPU),
		Stolen:     time.Duration(machine.CPUTotal.Steal * float64(time.Second)),
		Others:     timeOfOthers(stats, os.Getpid()),
	}, nil
}

// timeOfOthers adds up the processes that do not descend from self. It leaves out the kernel's threads, because they
// write the servers' files.
func timeOfOthers(stats map[int]procfs.ProcStat, self int) (sum time.Duration) {
	for pid, stat := range stats {
		ancestor := pid
		for ancestor != self && ancestor != 0 {
			ancestor = stats[ancestor].PPID
		}
		if ancestor == self || stat.Flags&kernelThread != 0 {
			continue
		}
		sum += time.Duration(stat.UTime+stat.STime) * tick
		sum += time.Duration(stat.CUTime+stat.CSTime) * tick
	}
	return sum
}

package server

import (
	"os"
	"testing"

	"github.com/prometheus/procfs"
)

func TestOnlyUnrelatedProcessesCountAsOtherLoad(t *testing.T) {
	const benchmark = 20
	stats := map[int]procfs.ProcStat{
		1:         {UTime: 1},
		2:         {STime: 1000, Flags: kernelThread},
		10:        {PPID: 1, STime: 2, CUTime: 4, CSTime: 8}, // a shell, whose compilers have ended
		benchmark: {PPID: 10, UTime: 1000, CUTime: 1000},
		21:        {PPID: benchmark, UTime: 1000}, // a node
		22:        {PPID: 21, UTime: 1000},        // its worker
		30:        {PPID: 29, UTime: 16},          // its parent has just ended
	}
	if got, want := timeOfOthers(stats, benchmark), 31*tick; got != want {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestReadLoadReadsThisMachine(t *testing.T) {
	if _, err := os.Stat("/proc/self/stat"); err != nil {
		t.Skip("no /proc")
	}
	if load, err := ReadLoad(); err != nil || load.Processors == 0 {
		t.Errorf("got %+v, %v", load, err)
	}
}

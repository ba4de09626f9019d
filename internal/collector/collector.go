// Package collector runs the garbage collector after keys were handled, so that
// no copy of them stays on the heap.
//
// Memory allocated inside securemem.Do is wiped when the collector finds it unreachable. It
// takes two cycles until the objects that such memory refers to are gone as well. Ciphers that
// were dropped while possibly in use release their memory at the same time.
//
// A cycle costs every goroutine of the process milliseconds, so callers share
// cycles: [Soon] is enough for a derived key. Use [Run] at the end of a step that
// others rely on, such as the start of a node.
package collector

import (
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// pause is how long Soon waits for other callers to share its cycles. A starting
// node handles keys about ten times within that time.
const pause = 250 * time.Millisecond

// cycles is global because the process has only one garbage collector.
var cycles struct {
	sync.Mutex
	begun   atomic.Uint64
	planned atomic.Bool
	off     atomic.Bool
}

// Soon schedules a collection of everything that is unreachable now. The collection starts
// within a quarter of a second, or after the running cycles. Soon returns immediately.
func Soon() {
	if cycles.planned.CompareAndSwap(false, true) {
		time.AfterFunc(pause, func() {
			cycles.planned.Store(false) // before the cycles, because a later caller needs new ones
			Run()
		})
	}
}

// Run returns once everything that is unreachable now has been collected. Calls that arrive
// while cycles are running share the next ones. It is safe for concurrent use.
func Run() {
	if cycles.off.Load() {
		return
	}
	before := cycles.begun.Load()
	cycles.Lock()
	defer cycles.Unlock()
	if cycles.begun.Load() > before {
		return // another caller's cycles began after this call, and have finished
	}
	cycles.begun.Add(1)
	runtime.GC()
	runtime.GC()
}

// released is when ReleaseMemory last collected garbage.
var released struct {
	sync.Mutex
	at     time.Time
	cycles int64 // cycles of the process up to then
}

// ReleaseMemory collects garbage and returns free memory to the system, unless it has done so
// within the last period. Several nodes in one process therefore share one periodic collection.
func ReleaseMemory(period time.Duration) {
	if cycles.off.Load() {
		return
	}
	released.Lock()
	defer released.Unlock()
	if time.Since(released.at) >= period {
		released.at = time.Now()
		// A sync.Pool keeps idle buffers for one cycle: 10 MiB after an import. But a cycle delays requests
		// for 10 ms, and a node that only reads has no such buffers and allocates too little to start one.
		if finished() != released.cycles {
			runtime.GC()
		}
		debug.FreeOSMemory()
		released.cycles = finished()
	}
}

// finished returns the number of cycles that the process has had.
func finished() int64 {
	var stats debug.GCStats
	debug.ReadGCStats(&stats)
	return stats.NumGC
}

// DisableForTest turns [Run], [Soon] and [ReleaseMemory] off for the rest of the process. It is for tests that run
// dozens of nodes in one process and do not inspect its memory: every cycle scans the heap of all those nodes.
func DisableForTest() { cycles.off.Store(true) }

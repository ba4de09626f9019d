// Package collector runs the garbage collector after keys were handled, so that
// no copy of them stays on the heap.
//
// What was allocated inside securemem.Do is wiped when the collector finds it
// unreachable, and it takes two rounds until objects that hung on others are
// gone as well. Ciphers that were dropped while somebody may have used them give
// their memory back then, too.
//
// A round costs every goroutine of the process milliseconds, so callers share
// rounds: [Soon] is enough for a derived key. Use [Run] at the end of a step that
// others rely on, such as the start of a node.
package collector

import (
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

// pause is how long Soon waits for others who need the same rounds. A start of a
// node handles keys some ten times within it.
const pause = 250 * time.Millisecond

// rounds are of the one collector that the process has, so they are counted for
// the process.
var rounds struct {
	sync.Mutex
	begun   atomic.Uint64
	planned atomic.Bool
}

// Soon schedules a collection of everything that is unreachable now. It starts
// within a quarter of a second, or after the rounds under way. Soon returns
// immediately.
func Soon() {
	if rounds.planned.CompareAndSwap(false, true) {
		time.AfterFunc(pause, func() {
			rounds.planned.Store(false) // before the rounds: a later caller needs new ones
			Run()
		})
	}
}

// Run returns when all that is unreachable now is gone. Calls that come while rounds
// are under way share the next ones. It is safe for concurrent use.
func Run() {
	before := rounds.begun.Load()
	rounds.Lock()
	defer rounds.Unlock()
	if rounds.begun.Load() > before {
		return // they began after this call, and are over
	}
	rounds.begun.Add(1)
	runtime.GC()
	runtime.GC()
}

// tidied is when Tidy last collected.
var tidied struct {
	sync.Mutex
	at time.Time
}

// Tidy collects and gives free memory back to the system, unless it has done so
// within the last period. Several nodes in one process so share their regular round.
func Tidy(period time.Duration) {
	tidied.Lock()
	defer tidied.Unlock()
	if time.Since(tidied.at) >= period {
		tidied.at = time.Now()
		runtime.GC() // a sync.Pool keeps idle buffers for one round: 10 MiB after an import
		debug.FreeOSMemory()
	}
}

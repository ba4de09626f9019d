package load

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// sleepUntil waits more finely than the runtime's timers, which may round up
// to a millisecond.
func sleepUntil(t time.Time) {
	for wait := time.Until(t); wait > 0; wait = time.Until(t) {
		ts := unix.NsecToTimespec(int64(wait))
		unix.Nanosleep(&ts, nil)
	}
}

// steadyThread locks the caller to its thread and minimizes the thread's timer slack, because the
// default of 50 µs would be measured as latency. release unlocks the thread. The slack stays, which
// does no harm.
func steadyThread() (release func()) {
	runtime.LockOSThread()
	// Where prctl is refused, latencies come out larger, never smaller.
	_ = unix.Prctl(unix.PR_SET_TIMERSLACK, 1, 0, 0, 0)
	return runtime.UnlockOSThread
}

package kdf

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// prepareWorker keeps the process out of core dumps and debuggers. With low, every thread gives way to any other
// that wakes up (SCHED_IDLE), and new threads inherit that. A worker also works if these calls fail.
func prepareWorker(low bool) {
	if low {
		threads, _ := os.ReadDir("/proc/self/task")
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name())
			_ = unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_IDLE}, 0)
		}
	}
	_ = unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0)
}

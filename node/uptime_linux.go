package node

import (
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// newUptime returns a clock of the time since the machine was started. Unlike Go's monotonic
// clock it goes on while the machine sleeps: a node that slept must not take its read leases
// for fresh.
func newUptime() func() time.Duration {
	started := time.Now()
	c := &bootClock{boot: bootTime, now: func() (monotonic, wall time.Duration) {
		now := time.Now()
		return now.Sub(started), time.Duration(now.UnixNano())
	}}
	return c.uptime
}

func bootTime() time.Duration {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &now); err != nil {
		panic(fmt.Sprintf("CLOCK_BOOTTIME: %v", err)) // every kernel since 2.6.39 has it
	}
	return time.Duration(now.Nano())
}

// clockTolerance bounds the error of a [bootClock], and so the sleep that it can miss.
const clockTolerance = 50 * time.Microsecond

// bootClock derives the boot time from the monotonic clock, because reading it is a system call
// that costs a read of one id 3 %. Linux adds a sleep to the boot time and to the wall clock
// alike. So the difference to the monotonic clock holds for the one while it holds for the other.
type bootClock struct {
	boot    func() time.Duration
	now     func() (monotonic, wall time.Duration)
	offsets atomic.Pointer[clockOffsets]
}

// clockOffsets say how far two clocks are ahead of the monotonic one.
type clockOffsets struct{ wall, boot time.Duration }

func (c *bootClock) uptime() time.Duration {
	monotonic, wall := c.now()
	if o := c.offsets.Load(); o != nil && (wall-monotonic-o.wall).Abs() < clockTolerance {
		return monotonic + o.boot
	}
	boot := c.boot()
	if monotonic2, wall2 := c.now(); monotonic2-monotonic < clockTolerance && (wall2-wall).Abs() < clockTolerance {
		c.offsets.Store(&clockOffsets{wall: wall - monotonic, boot: boot - monotonic}) // nothing came between the readings
	}
	return boot
}

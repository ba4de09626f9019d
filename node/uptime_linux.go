package node

import (
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// newUptime returns a clock that measures the time since the machine booted. Unlike Go's monotonic clock
// it advances while the machine sleeps, so a node that has slept sees that its read leases have expired.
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

// clockTolerance bounds the error of a [bootClock], and so the length of a sleep that it can miss.
const clockTolerance = 50 * time.Microsecond

// bootClock derives the boot time from the monotonic clock, because reading CLOCK_BOOTTIME is a system call
// that slows the read of one id by 3 %. Linux adds a sleep to both the boot time and the wall clock. So the
// cached boot offset is valid as long as the wall clock's offset from the monotonic clock is unchanged.
type bootClock struct {
	boot    func() time.Duration
	now     func() (monotonic, wall time.Duration)
	offsets atomic.Pointer[clockOffsets]
}

// clockOffsets holds how far the wall clock and the boot time are ahead of the monotonic clock.
type clockOffsets struct{ wall, boot time.Duration }

func (c *bootClock) uptime() time.Duration {
	monotonic, wall := c.now()
	if o := c.offsets.Load(); o != nil && (wall-monotonic-o.wall).Abs() < clockTolerance {
		return monotonic + o.boot
	}
	boot := c.boot()
	if monotonic2, wall2 := c.now(); monotonic2-monotonic < clockTolerance && (wall2-wall).Abs() < clockTolerance {
		c.offsets.Store(&clockOffsets{wall: wall - monotonic, boot: boot - monotonic}) // no pause or clock step between the readings
	}
	return boot
}

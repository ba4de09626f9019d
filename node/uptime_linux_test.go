package node

import (
	"math/rand/v2"
	"testing"
	"time"
)

// The machine sleeps, the thread stalls and the wall clock is set, also between two readings.
func TestTheUptimeFollowsTheBootTimeWithFewSystemCalls(t *testing.T) {
	var monotonic, wall, boot time.Duration
	random, calls, events := rand.New(rand.NewPCG(1, 2)), 0, 0
	pass := func() {
		d := time.Duration(random.Int64N(int64(time.Hour)))
		switch events++; random.IntN(20) {
		case 0:
			wall, boot = wall+d, boot+d
		case 1:
			wall -= d
		case 2:
			monotonic, wall, boot = monotonic+d, wall+d, boot+d
		default:
			monotonic, wall, boot, events = monotonic+100, wall+100, boot+100, events-1
		}
	}
	c := &bootClock{
		boot: func() time.Duration { pass(); calls++; return boot },
		now:  func() (time.Duration, time.Duration) { pass(); return monotonic, wall },
	}
	for range 10_000 {
		before := boot
		if got := c.uptime(); got < before-clockTolerance || got > boot+clockTolerance {
			t.Fatalf("got %v, want %v to %v", got, before, boot)
		}
	}
	if calls > events {
		t.Errorf("got %d system calls for %d events", calls, events)
	}
}

func TestTheUptimeIsTheKernels(t *testing.T) {
	uptime := newUptime()
	for range 1000 {
		before := bootTime()
		if got := uptime(); got < before-clockTolerance || got > bootTime()+clockTolerance {
			t.Fatalf("got %v after %v", got, before)
		}
	}
}

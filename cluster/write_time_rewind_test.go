package cluster

import (
	"sync/atomic"
	"testing"
	"time"
)

// setClock is a wall clock that a test sets, counted from the time of its bubble.
type setClock struct{ ahead atomic.Int64 }

func (c *setClock) Now() time.Time                         { return time.Now().Add(time.Duration(c.ahead.Load())) }
func (c *setClock) After(d time.Duration) <-chan time.Time { return time.After(d) }

// After a founding with a clock that was a year ahead, shard time used to stay ahead, so nothing expired for a year.
func TestShardTimeIsRewoundOnceAMajorityOfFutureClocksIsCorrected(t *testing.T) {
	const today = 30 * year // a bubble begins in 2000
	for name, test := range map[string]struct {
		clocks []time.Duration // after the founding
		want   time.Duration
	}{
		"the only clock is corrected": {[]time.Duration{today}, today},
		"two of three are corrected":  {[]time.Duration{today + year, today, today}, today},
		"one of three is set back":    {[]time.Duration{today, today + year, today + year}, today + year},
		"the clock was never set":     {[]time.Duration{0}, today + year},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				c, clocks := newCrashDisks(t), make([]setClock, len(test.clocks))
				h := newTestCluster(t, len(clocks), 1, func(name string, cfg *nodeConfig) {
					c.change(name, cfg)
					clock := &clocks[name[1]-'1']
					clock.ahead.Store(int64(today + year))
					cfg.Clock = clock
				})
				c.settle(h)
				for i, ahead := range test.clocks {
					clocks[i].ahead.Store(int64(ahead))
				}
				<-time.After(rewindAfter / 2)
				if got := time.UnixMilli(int64(h.node("n1").ReadTime(0))); time.Until(got) < today+year/2 {
					t.Error("the time went back without a wait")
				}
				<-time.After(rewindAfter)
				for name, n := range h.nodes {
					if off := time.Until(time.UnixMilli(int64(n.ReadTime(0)))) - test.want; off.Abs() > 2*rewindAfter {
						t.Errorf("%s reads by a time that is off by %v", name, off)
					}
					if stuck := test.want != test.clocks[len(clocks)/2]; stuck != (n.TimeAhead() > 0) {
						t.Errorf("%s says that shard time is %v ahead", name, n.TimeAhead())
					}
				}
			})
		})
	}
}

func TestShardTimeIsRewoundWhileANodeIsDown(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestShardTimeIsRewoundOnceAMajorityOfFutureClocksIsCorrected")
	}
	inBubble(t, func(t *testing.T) {
		c, clock := newCrashDisks(t), new(setClock)
		clock.ahead.Store(int64(31 * year))
		h := newTestCluster(t, 3, 1, func(name string, cfg *nodeConfig) {
			c.change(name, cfg)
			cfg.Clock = clock
		})
		c.settle(h)
		h.end("n3", (*Cluster).Close)
		clock.ahead.Store(int64(30 * year))
		advance(rewindAfter * 3 / 2)
		if h.node("n1").TimeAhead() > 0 {
			t.Fatal("the time did not go back without n3")
		}
		h.startAll("n3")
		advance(2 * rewindAfter)
		for name, n := range h.nodes {
			if n.TimeAhead() > 0 {
				t.Errorf("shard time on %s is still %v ahead", name, n.TimeAhead())
			}
		}
	})
}

func TestASingleVoterQuicklyRewindsOnlyTimeThatItAdded(t *testing.T) {
	o := overrun{initial: time.Unix(1_800_000_000, 0)}
	for _, test := range []struct{ after, running, want time.Duration }{
		{time.Minute, time.Minute, rewindAfter},
		{-time.Hour, time.Minute, clockStepDelay},
		{time.Minute, year, clockStepDelay},
	} {
		if got := o.rewindDelay(o.initial.Add(test.after), 1, test.running); got != test.want {
			t.Errorf("%+v: waits %v", test, got)
		}
	}
}

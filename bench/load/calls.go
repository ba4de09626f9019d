package load

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Call makes call number n of one client. It returns false for an attempt that costs time but does
// not count, such as one during an election. An error ends the measurement.
type Call func(n int) (counts bool, err error)

// Calls measures a server in this process, and returns its calls per second in d after a warm-up.
// Each client has a goroutine, gets its Call from newClient, and makes one call at a time. The
// measurement lasts until at least one call has counted.
func Calls(ctx context.Context, clients int, warmUp, d time.Duration, newClient func(id int) Call) (rate float64, err error) {
	for _, length := range []time.Duration{warmUp, d} {
		var over atomic.Bool
		var counted atomic.Int64
		var running sync.WaitGroup
		faults, start := make([]error, clients), time.Now()
		timer := time.AfterFunc(length, func() { over.Store(true) })
		for id := range clients {
			running.Go(func() {
				call := newClient(id)
				for n := id; faults[id] == nil && (!over.Load() || counted.Load() == 0 && ctx.Err() == nil); n++ {
					var counts bool
					counts, faults[id] = call(n)
					if counts {
						counted.Add(1)
					}
				}
			})
		}
		running.Wait()
		timer.Stop()
		if err := cmp.Or(faults...); err != nil {
			return 0, err
		}
		rate = float64(counted.Load()) / time.Since(start).Seconds()
	}
	return rate, nil
}

package bench

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"cloakroom/bench/load"
	"cloakroom/internal/wait"
)

// watchedWrites is how many writes have to meet a snapshot.
const watchedWrites = 2000

// beside measures how long a writer of single people waits while the node writes
// snapshots, and otherwise. Another one stores everybody again meanwhile, a thousand at a
// time and with a pause after each, so that logs get full.
func (r *run) beside(ctx context.Context, n *fleetNode, people int) (*Waits, error) {
	watch, cancel := context.WithTimeout(ctx, r.Watch)
	defer cancel()
	filled := make(chan error, 1)
	go func() { filled <- r.refill(watch, n, people) }() // ends with watch
	var waits *Waits
	c := n.contender("a writer").with(1)
	err := r.drive(ctx, c, func(gen *load.Generator) (err error) {
		waits, err = r.singleWrites(watch, c, gen, people)
		return err
	})
	cancel()
	return waits, errors.Join(err, <-filled)
}

// refill stores people again until ctx ends.
func (r *run) refill(ctx context.Context, n *fleetNode, people int) error {
	c := n.contender("one who fills the logs")
	// A dial can reach the deadline before ctx says so. The writes therefore get only its cancellation.
	writes, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	for from := 0; ctx.Err() == nil; from = (from + storeBatch) % people {
		begin := time.Now()
		if _, err := r.store(writes, c, from, min(from+storeBatch, people)); err != nil && ctx.Err() == nil {
			return err
		}
		if wait.For(ctx, time.Since(begin)) != nil { // half of the time is the other's
			break
		}
	}
	return nil
}

// singleWrites stores one person after the other until enough have met a snapshot.
func (r *run) singleWrites(ctx context.Context, c *contender, gen *load.Generator, people int) (*Waits, error) {
	during, others := newWaits(), newWaits()
	for i := 0; during.TotalCount() < watchedWrites && ctx.Err() == nil; i++ {
		plan := &load.Plan{Items: 1, Frame: c.writer.frame, Requests: [][]byte{c.writer.store(nil, i%people, 1)}}
		before := c.node.takesSnapshot()
		res, err := gen.Once(ctx, plan)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("write beside snapshots: %w", err)
		}
		into := others
		if c.node.takesSnapshot() || before {
			into = during
		}
		if err := into.RecordValue(int64(res.Elapsed)); err != nil {
			return nil, err
		}
	}
	w := &Waits{People: people, Writes: during.TotalCount(), Longest: millis(during.Max()), P99: millis(during.ValueAtQuantile(99)),
		OtherWrites: others.TotalCount(), OtherLongest: millis(others.Max()), OtherP99: millis(others.ValueAtQuantile(99))}
	r.logf("%-28s %d writes beside snapshots: p99 %.1f ms, longest %.1f ms; %d others: p99 %.1f ms, longest %.1f ms", "waits of a writer",
		w.Writes, w.P99, w.Longest, w.OtherWrites, w.OtherP99, w.OtherLongest)
	return w, nil
}

func newWaits() *hdrhistogram.Histogram {
	return hdrhistogram.New(int64(time.Microsecond), int64(time.Minute), 3)
}

func millis(ns int64) float64 { return float64(ns) / 1e6 }

// takesSnapshot reports whether a snapshot of a shard is being written.
func (n *fleetNode) takesSnapshot() bool {
	found, err := filepath.Glob(filepath.Join(n.folder(), "shards", "*", "*.snap.tmp"))
	return err == nil && len(found) > 0
}

package search

import (
	"context"
	"runtime"
	"sync"

	"cloakroom/internal/wait"
	"cloakroom/securemem"
)

// maxWorkers is the most goroutines that build one segment.
const maxWorkers = 4

// workersFor returns the number of workers for a field of a segment. Together they take at most the given bytes of
// guarded memory, unless one needs more.
func workersFor(f Field, rows, guarded int) int {
	each := securemem.BufferSize(workspaceBytes([]Field{f}))
	if f.Partial {
		each += columnCount * cellBytes
	}
	fit := max(guarded/each, 1)
	return min(runtime.GOMAXPROCS(0), maxWorkers, shapeOf(rows).blocks, fit)
}

// workFunc does the share of one worker. Workers are numbered from 0.
type workFunc func(ctx context.Context, worker int, pacer *wait.Pacer) error

// inParallel calls work on n goroutines, one of which is the caller's, and waits for them. The first error ends
// the others' context.
func (x *Index) inParallel(ctx context.Context, n int, work workFunc) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	run := func(worker int, pacer *wait.Pacer) {
		if err := work(ctx, worker, pacer); err != nil {
			fail(err)
		}
	}
	var others sync.WaitGroup
	for worker := 1; worker < n; worker++ {
		others.Go(func() { run(worker, &wait.Pacer{Reads: x.cfg.Reads}) })
	}
	run(0, &x.pacer)
	others.Wait()
	return context.Cause(ctx)
}

// yieldAt yields now and then, in a loop of [Index.Run] that does little for each row.
func (x *Index) yieldAt(row int) {
	if row%pacedEntries == 0 {
		x.pacer.Yield()
	}
}

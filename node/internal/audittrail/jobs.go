package audittrail

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

const (
	pollWait = 2 * time.Second  // how long a poll waits for the result
	jobLease = 10 * time.Second // a job ends this long after its last poll began
)

// progress counts the bytes of the files that a search has read, and of all that it must read.
type progress struct{ done, total atomic.Int64 }

func (p *progress) add(done, total int64) {
	p.done.Add(done)
	p.total.Add(total)
}

// jobs runs work that takes longer than one call, for as long as its caller keeps polling.
type jobs[T any] struct {
	ctx   context.Context // ends all jobs
	limit int

	mu      sync.Mutex
	byKey   map[string]*job[T]
	running sync.WaitGroup
}

type job[T any] struct {
	progress
	drop  func() // cancels the job and forgets it
	lease *time.Timer

	ended  chan struct{} // closed once result and err are set
	result T
	err    error
}

func newJobs[T any](ctx context.Context, limit int) *jobs[T] {
	return &jobs[T]{ctx: ctx, limit: limit, byKey: map[string]*job[T]{}}
}

// poll starts work unless a job has that key. It returns the job's result, or its progress after pollWait.
// If ctx ends meanwhile, so does the job.
func (js *jobs[T]) poll(
	ctx context.Context, key string, work func(context.Context, *progress) (T, error),
) (result T, unfinished *sysapi.AuditProgress, err error) {
	j, err := js.start(key, work)
	if err != nil {
		return result, nil, err
	}
	select {
	case <-time.After(pollWait):
		return result, &sysapi.AuditProgress{Done: j.done.Load(), Total: j.total.Load()}, nil
	case <-j.ended:
		result = j.result
		err = j.err
	case <-ctx.Done():
		err = cloakroom.ErrUnavailable
	}
	j.lease.Stop()
	j.drop()
	return result, nil, err
}

// start starts the job with that key, or renews its lease.
func (js *jobs[T]) start(key string, work func(context.Context, *progress) (T, error)) (*job[T], error) {
	js.mu.Lock()
	defer js.mu.Unlock()
	switch j := js.byKey[key]; {
	case js.ctx.Err() != nil:
		return nil, cloakroom.ErrUnavailable
	case j != nil:
		j.lease.Reset(jobLease)
		return j, nil
	case len(js.byKey) == js.limit:
		return nil, cloakroom.Because(cloakroom.ErrOverloaded,
			"too many queries are searching the audit logs: try again when one has ended")
	}
	ctx, cancel := context.WithCancel(js.ctx)
	j := &job[T]{ended: make(chan struct{}), drop: sync.OnceFunc(func() {
		js.mu.Lock()
		defer js.mu.Unlock()
		cancel()
		delete(js.byKey, key)
	})}
	j.lease = time.AfterFunc(jobLease, j.drop)
	js.byKey[key] = j
	js.running.Go(func() { // ends with ctx
		defer close(j.ended)
		result, err := work(ctx, &j.progress)
		if ctx.Err() != nil {
			j.err = cloakroom.ErrUnavailable
			return
		}
		j.result = result
		j.err = err
	})
	return j, nil
}

// wait waits for all jobs. Call it after js.ctx has ended.
func (js *jobs[T]) wait() {
	js.mu.Lock() // no job starts after this
	clear(js.byKey)
	js.mu.Unlock()
	js.running.Wait()
}

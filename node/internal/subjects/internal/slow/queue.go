// Package slow runs the key derivations of slow fields, so that they cannot slow down other requests.
//
// A request passes its derivations to [Queue.Run], which starts them from the request's own goroutine, one at a
// time. Only a few run at once on a node, and principals take turns. A request that does not fit the queue is
// refused at once, because it holds guarded memory and a connection while it waits.
package slow

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/api"
)

// The limits of a queue. A principal without waiting requests may exceed maxValues, so that others cannot lock
// it out.
const (
	maxValuesEach = 2 * cloakroom.MaxSlowValues // waiting values of one principal
	maxValues     = 4 * cloakroom.MaxSlowValues // waiting values for each worker
	maxRequests   = 128

	// minRequestBytes is the guarded memory of a small request: one buffer for its body, and one for its reply.
	minRequestBytes = 8 << 10
	// reserve is the part of a request's time that is kept for the steps after the derivations.
	reserve = 500 * time.Millisecond
)

var (
	errFull    = cloakroom.Because(cloakroom.ErrOverloaded, "too many slow values are waiting at this node")
	errTimeout = cloakroom.Because(cloakroom.ErrOverloaded, "the time ran out while slow values were waiting: try again, or send fewer in one call")
)

// TooMany returns the fault of a call that has more than [cloakroom.MaxSlowValues] slow values, of which some
// belong to the named field.
func TooMany(field string) cloakroom.Fault {
	return cloakroom.Fault{Item: -1, Field: field,
		Reason: fmt.Sprintf("is slow, and one call takes at most %d slow values, which is people times slow fields: send fewer in each call", cloakroom.MaxSlowValues)}
}

// Stats are the counters of a queue.
type Stats struct {
	Waiting int    // derivations that are waiting or running
	Derived uint64 // derivations that were run
	Refused uint64 // requests that found the queue full, or whose time ran out
}

// Queue schedules derivations. It is safe for concurrent use.
type Queue struct {
	workers  int
	maxBytes int

	mu      sync.Mutex
	jobs    []*job            // oldest first
	served  map[string]uint64 // for each principal with a job, the clock at its last turn or at its arrival
	clock   uint64
	running int
	bytes   int
	stats   Stats
}

// job is the derivations of one request.
type job struct {
	principal string
	left      int
	bytes     int
	running   bool
	turn      chan struct{}
}

// NewQueue returns a queue that runs that many derivations at once. Its requests hold at most maxBytes of guarded
// memory together, unless there is only one.
func NewQueue(workers, maxBytes int) *Queue {
	return &Queue{workers: workers, maxBytes: maxBytes, served: map[string]uint64{}}
}

// Stats returns the counters.
func (q *Queue) Stats() Stats {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.stats
}

// Run calls derive for 0 to n-1, each time when it is the turn of req's caller. It returns
// [cloakroom.ErrOverloaded] if the queue is full or ctx is about to end, and gives up if the client has gone.
func (q *Queue) Run(ctx context.Context, req *api.Request, n int, derive func(i int)) error {
	if deadline, has := ctx.Deadline(); has {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-min(reserve, time.Until(deadline)/4)))
		defer cancel()
	}
	// Buffers come in powers of two, and strings with escapes take a second one.
	j := &job{principal: req.Caller.Principal, left: n, bytes: max(2*len(req.Body), minRequestBytes), turn: make(chan struct{}, 1)}
	if !q.add(j) {
		return errFull
	}
	defer q.remove(j)
	for i := range n {
		select {
		case <-j.turn:
		case <-ctx.Done():
		}
		if ctx.Err() != nil {
			q.countRefusal()
			return errTimeout
		}
		if req.Client != nil && req.Client.Gone() {
			return problem.ErrGone
		}
		derive(i)
		q.finishTurn(j)
	}
	return nil
}

// add queues j, and reports whether it fits.
func (q *Queue) add(j *job) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.fits(j) {
		q.stats.Refused++
		return false
	}
	if _, waits := q.served[j.principal]; !waits {
		q.clock++
		q.served[j.principal] = q.clock
	}
	q.jobs, q.bytes = append(q.jobs, j), q.bytes+j.bytes
	q.stats.Waiting += j.left
	q.dispatch()
	return true
}

func (q *Queue) fits(j *job) bool {
	values, bytes := 0, 0 // totals of j's principal
	for _, other := range q.jobs {
		if other.principal == j.principal {
			values, bytes = values+other.left, bytes+other.bytes
		}
	}
	switch {
	case len(q.jobs) == 0:
		return true
	case len(q.jobs) >= maxRequests || q.bytes+j.bytes > q.maxBytes:
		return false
	case bytes == 0:
		return true
	}
	return values+j.left <= maxValuesEach*q.workers && q.stats.Waiting+j.left <= maxValues*q.workers && q.bytes+j.bytes <= q.maxBytes/2
}

// dispatch gives each free worker to the oldest job of the principal whose last turn is longest ago.
func (q *Queue) dispatch() {
	for q.running < q.workers {
		var next *job
		for _, j := range q.jobs {
			if !j.running && j.left > 0 && (next == nil || q.served[j.principal] < q.served[next.principal]) {
				next = j
			}
		}
		if next == nil {
			return
		}
		q.clock++
		q.served[next.principal], next.running = q.clock, true
		q.running++
		next.turn <- struct{}{}
	}
}

func (q *Queue) finishTurn(j *job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.clock++
	q.served[j.principal] = q.clock // principals that arrived during this derivation go before this one
	j.running, j.left = false, j.left-1
	q.running--
	q.stats.Waiting--
	q.stats.Derived++
	q.dispatch()
}

func (q *Queue) countRefusal() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stats.Refused++
}

// remove takes j out of the queue, and passes on a turn that it has not used.
func (q *Queue) remove(j *job) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.jobs = slices.DeleteFunc(q.jobs, func(other *job) bool { return other == j })
	if !slices.ContainsFunc(q.jobs, func(other *job) bool { return other.principal == j.principal }) {
		delete(q.served, j.principal)
	}
	q.bytes -= j.bytes
	q.stats.Waiting -= j.left
	if j.running {
		q.running--
		q.dispatch()
	}
}

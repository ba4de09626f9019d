package api

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/internal/wait"
	"cloakroom/securemem"
)

const (
	// maxBatchTime is how long a batch counts as running. A stalled upload must not block other batches.
	maxBatchTime = time.Second
	// requestsPerPlace is how many large requests a principal may have for each free place of Limits.Requests.
	// So a lone job gets seven eighths of the limit.
	requestsPerPlace = 7
)

var (
	errOverShare = cloakroom.Because(cloakroom.ErrOverloaded,
		"this principal has too many large requests at this node: send fewer at the same time")
	errNoTurn = cloakroom.Because(cloakroom.ErrOverloaded,
		"the time ran out while other large requests were served: send fewer at the same time")
)

// Turns admits the large requests of a node. Each reserves the memory that it expects to need, and the principal that
// has least goes next (DESIGN.md, "Turns"). Turns is safe for concurrent use.
type Turns struct {
	capacity int // bytes for all reservations: the pool without its reserve
	share    int // bytes for the reservations of one principal; the rest lets another begin at once
	batches  int // batches of one principal that may run beside reads
	cores    *cores
	reads    *wait.Reads
	now      func() time.Time

	principals atomic.Pointer[map[string]*principal] // replaced under mu

	mu       sync.Mutex
	reserved int
	clock    uint64 // counts the turns
	waiting  []*turn
	stats    TurnStats
}

// principal is what one principal uses of a node.
type principal struct {
	// Bytes of guarded memory with which requests without a turn wait for their clients.
	uploading, sending atomic.Int64

	inFlight     atomic.Int64 // requests that read or write people
	presentUntil atomic.Int64 // nanoseconds since cores.base
	lastCore     uint64       // cores.clock at its last turn for a core; guarded by cores.mu

	// Guarded by Turns.mu.
	requests int // large requests, running or waiting
	reserved int
	batches  int    // running batches, each for at most maxBatchTime
	served   uint64 // the clock at its last turn
	delays   delays
}

// turn is the reservation of one request. While it waits or runs, its fields change only under Turns.mu.
type turn struct {
	owner   *principal
	arrived time.Time
	batch   bool
	bytes   int
	running bool
	ready   chan struct{} // closed when it begins to run
	counted *time.Timer   // set while it counts in owner.batches
}

// TurnStats are the counters of [Turns].
type TurnStats struct {
	Waiting int           // requests that wait now
	Waited  time.Duration // sum of all waits that have ended
}

// NewTurns returns the turns for the servers that share a pool. reads may be nil. now dates the delays
// for [Turns.Busiest].
func NewTurns(pool *securemem.Pool, reads *wait.Reads, now func() time.Time) *Turns {
	capacity := pool.Stats().Total - pool.MaxBuffer()
	q := &Turns{
		capacity: capacity,
		share:    capacity - capacity/8,
		batches:  max(1, runtime.GOMAXPROCS(0)/2),
		cores:    newCores(runtime.GOMAXPROCS(0)),
		reads:    reads,
		now:      now,
	}
	q.principals.Store(&map[string]*principal{})
	return q
}

// Stats returns the counters.
func (q *Turns) Stats() TurnStats {
	q.mu.Lock()
	defer q.mu.Unlock()
	stats := q.stats
	stats.Waiting = len(q.waiting)
	return stats
}

// principal returns the state of an authenticated principal. Only its first request takes the lock.
func (q *Turns) principal(name string) *principal {
	if p := (*q.principals.Load())[name]; p != nil {
		return p
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	all := maps.Clone(*q.principals.Load())
	if all[name] == nil {
		all[name] = new(principal)
		q.principals.Store(&all)
	}
	return all[name]
}

// overShare reports whether p must leave the free places of Limits.Requests to others. Turns.mu is held.
func (p *principal) overShare(places int) bool { return p.requests > requestsPerPlace*places }

// await waits until t runs, but not beyond end. places is what the server has left of Limits.Requests.
func (q *Turns) await(ctx context.Context, t *turn, places int, end time.Time) error {
	others, err := q.enqueue(t, places)
	if err != nil {
		return err
	}
	select {
	case <-t.ready:
		return nil
	default:
	}
	began := time.Now()
	ctx, cancel := context.WithDeadline(ctx, end)
	defer cancel()
	select {
	case <-t.ready:
	case <-ctx.Done():
	}
	waited := time.Since(began)

	q.mu.Lock()
	defer q.mu.Unlock()
	q.stats.Waited += waited
	if !t.running {
		t.owner.delays.at(q.now()).Refused++
		q.remove(t)
		return errNoTurn
	}
	if unusualWait(waited, others) {
		t.owner.delays.at(q.now()).Waited++
	}
	return nil
}

// enqueue adds t to the queue, and returns how many other large requests its principal has.
func (q *Turns) enqueue(t *turn, places int) (others int, err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	others = t.owner.requests
	if t.owner.overShare(places) {
		t.owner.delays.at(q.now()).Refused++
		return others, errOverShare
	}
	t.bytes = min(t.bytes, q.share)
	t.ready = make(chan struct{})
	t.owner.requests++
	q.waiting = append(q.waiting, t)
	q.dispatch()
	return others, nil
}

// tryReserve gives t, which is new or running, a reservation of n bytes, unless it would have to wait for that.
func (q *Turns) tryReserve(t *turn, n, places int) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !t.running && t.owner.overShare(places) {
		return false
	}
	if more := min(n, q.share) - t.bytes; more > 0 {
		next := q.next()
		overtakes := next != nil && next.before(t)
		if overtakes || !q.fits(t.owner, more) {
			return false
		}
	}
	q.setReservation(t, n)
	return true
}

// forceReserve is like tryReserve, but also exceeds the capacity. It is for a request that holds memory, and so must not wait.
func (q *Turns) forceReserve(t *turn, n int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.setReservation(t, n)
}

func (q *Turns) setReservation(t *turn, n int) {
	if !t.running {
		t.owner.requests++
		q.start(t)
	}
	n = min(n, q.share)
	q.count(t.owner, n-t.bytes)
	t.bytes = n
	q.dispatch()
}

// finish ends a running turn.
func (q *Turns) finish(t *turn) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.count(t.owner, -t.bytes)
	t.uncountBatch()
	q.remove(t)
}

func (q *Turns) remove(t *turn) {
	t.owner.requests--
	q.dequeue(t)
	q.dispatch()
}

func (q *Turns) dequeue(t *turn) {
	if i := slices.Index(q.waiting, t); i >= 0 {
		q.waiting = slices.Delete(q.waiting, i, i+1)
	}
}

func (q *Turns) count(p *principal, bytes int) {
	q.reserved += bytes
	p.reserved += bytes
}

func (q *Turns) fits(p *principal, bytes int) bool {
	return q.reserved+bytes <= q.capacity && p.reserved+bytes <= q.share
}

// dispatch starts waiting turns, until the next one does not fit.
func (q *Turns) dispatch() {
	for t := q.next(); t != nil && q.fits(t.owner, t.bytes); t = q.next() {
		q.dequeue(t)
		q.start(t)
		close(t.ready)
	}
}

// next returns the waiting turn that goes first, or nil.
func (q *Turns) next() (first *turn) {
	reading := q.reads.Active()
	for _, t := range q.waiting {
		tooManyBatches := t.batch && reading && t.owner.batches >= q.batches
		if !tooManyBatches && (first == nil || t.before(first)) {
			first = t
		}
	}
	return first
}

func (t *turn) before(other *turn) bool {
	switch {
	case t.owner.reserved != other.owner.reserved:
		return t.owner.reserved < other.owner.reserved
	case t.owner.served != other.owner.served:
		return t.owner.served < other.owner.served
	}
	return t.arrived.Before(other.arrived)
}

func (q *Turns) start(t *turn) {
	q.clock++
	t.owner.served = q.clock
	t.running = true
	q.count(t.owner, t.bytes)
	if !t.batch {
		return
	}
	t.owner.batches++
	t.counted = time.AfterFunc(maxBatchTime, func() { // finish stops the timer
		q.mu.Lock()
		defer q.mu.Unlock()
		t.uncountBatch()
		q.dispatch()
	})
}

func (t *turn) uncountBatch() {
	if t.counted != nil {
		t.counted.Stop()
		t.counted = nil
		t.owner.batches--
	}
}

package search

import (
	"slices"
	"sync"
	"sync/atomic"

	"cloakroom"
)

// maxQueued bounds the queue of one shard. If it overflows, the shard's index is rebuilt.
const maxQueued = 1 << 18

// Queues holds, for each shard, the subjects that have changed since they were indexed. The
// zero value is ready, so replicas can report to it before the node has its keys.
type Queues [cloakroom.MaxShards]Queue

// Queue is the queue of one shard. It is safe for concurrent use, and never blocks for long.
type Queue struct {
	epoch atomic.Uint64 // odd while the queue is active; incremented, under mu, at each start and stop

	mu     sync.Mutex
	tokens []cloakroom.RecordToken
}

// Active reports whether the queue is collecting changes.
func (q *Queue) Active() bool { return q.epoch.Load()%2 == 1 }

// Add queues a changed subject. The change must already be visible to reads.
func (q *Queue) Add(token cloakroom.RecordToken) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.tokens) == maxQueued {
		q.stop()
	}
	if q.Active() {
		q.tokens = append(q.tokens, token)
	}
}

// Reset notes that any subject may have changed.
func (q *Queue) Reset() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.stop()
}

func (q *Queue) stop() {
	q.tokens = nil
	if q.Active() {
		q.epoch.Add(1)
	}
}

// start makes the queue active, and returns its epoch.
func (q *Queue) start() uint64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !q.Active() {
		q.epoch.Add(1)
	}
	return q.epoch.Load()
}

// all returns the queued record tokens, which are valid until the next drop, and false if the queue has stopped since epoch.
func (q *Queue) all(epoch uint64) ([]cloakroom.RecordToken, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.tokens, q.epoch.Load() == epoch
}

// drop removes the oldest n record tokens, unless the queue has stopped since epoch.
func (q *Queue) drop(n int, epoch uint64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.epoch.Load() == epoch {
		rest := slices.Clone(q.tokens[n:])
		clear(q.tokens) // their order reveals which people were written together
		q.tokens = rest
	}
}

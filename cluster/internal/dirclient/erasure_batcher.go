package dirclient

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
)

// maxPendingErasures limits the queue of erasures that wait to be recorded.
const maxPendingErasures = 4096

// erasureBatcher collects this node's erasures for the ledger. While one batch is in flight,
// the next one fills.
type erasureBatcher struct {
	wake chan struct{} // capacity 1

	mu      sync.Mutex
	closed  bool
	waiting []*pendingErasure
}

// pendingErasure is one erasure that waits to be recorded.
type pendingErasure struct {
	erasure directory.Erasure
	batch   *erasureBatch // nil while queued; guarded by erasureBatcher.mu
	done    chan struct{}
	err     error // set before done is closed
}

// erasureBatch is the erasures of one command in flight.
type erasureBatch struct {
	erasures  []*pendingErasure
	ctx       context.Context // cancelled when all callers have given up
	cancel    context.CancelFunc
	abandoned int // number of callers that gave up; guarded by erasureBatcher.mu
}

func newErasureBatcher() *erasureBatcher { return &erasureBatcher{wake: make(chan struct{}, 1)} }

func (b *erasureBatcher) push(n *pendingErasure) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
		return local.ErrClosing
	case len(b.waiting) >= maxPendingErasures:
		return fmt.Errorf("%d erasures wait: %w", maxPendingErasures, cloakroom.ErrOverloaded)
	}
	b.waiting = append(b.waiting, n)
	select {
	case b.wake <- struct{}{}:
	default:
	}
	return nil
}

// abandon records that n's caller has given up. It returns the error for that caller, which
// depends on whether n was already sent.
func (b *erasureBatcher) abandon(n *pendingErasure) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n.batch == nil {
		b.waiting = slices.DeleteFunc(b.waiting, func(other *pendingErasure) bool { return other == n })
		return cloakroom.ErrUnavailable
	}
	n.batch.abandoned++
	if n.batch.abandoned == len(n.batch.erasures) {
		n.batch.cancel()
	}
	return cloakroom.ErrOutcomeUnknown
}

// nextBatch takes the next batch from the queue. It returns nil if the queue is empty.
func (b *erasureBatcher) nextBatch(ctx context.Context) *erasureBatch {
	b.mu.Lock()
	defer b.mu.Unlock()
	n := min(len(b.waiting), directory.MaxRecorded)
	if n == 0 {
		return nil
	}
	p := &erasureBatch{erasures: slices.Clone(b.waiting[:n])}
	b.waiting = slices.Delete(b.waiting, 0, n)
	p.ctx, p.cancel = context.WithCancel(ctx)
	for _, n := range p.erasures {
		n.batch = p
	}
	return p
}

// close fails the queued erasures and refuses new ones.
func (b *erasureBatcher) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	for _, n := range b.waiting {
		n.finish(local.ErrClosing)
	}
	b.waiting = nil
}

// finish delivers the result to the caller of RecordErasure.
func (e *pendingErasure) finish(err error) {
	e.err = err
	close(e.done)
}

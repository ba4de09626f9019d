package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// maxPendingErasures bounds the erasures that wait to be recorded.
const maxPendingErasures = 4096

// scribe gathers the erasures of this node that are to be recorded. While one
// command is on its way, the next one fills.
type erasureBatcher struct {
	wake chan struct{} // holds one

	mu      sync.Mutex
	closed  bool
	waiting []*pendingErasure
}

// note is one erasure to be recorded.
type pendingErasure struct {
	erasure directory.Erasure
	batch   *erasureBatch // nil while it waits; under scribe.mu
	done    chan struct{}
	err     error // set before done is closed
}

// page is a command on its way, and its notes.
type erasureBatch struct {
	erasures  []*pendingErasure
	ctx       context.Context // over when nobody waits for any of them
	cancel    context.CancelFunc
	abandoned int // callers that wait no longer; under scribe.mu
}

func newErasureBatcher() *erasureBatcher { return &erasureBatcher{wake: make(chan struct{}, 1)} }

func (b *erasureBatcher) push(n *pendingErasure) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	switch {
	case b.closed:
		return errClosing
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

// leave tells that n's caller waits no longer. It returns how n stands.
func (b *erasureBatcher) abandon(n *pendingErasure) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if n.batch == nil {
		b.waiting = slices.DeleteFunc(b.waiting, func(other *pendingErasure) bool { return other == n })
		return cloakroom.ErrUnavailable
	}
	if n.batch.abandoned++; n.batch.abandoned == len(n.batch.erasures) {
		n.batch.cancel()
	}
	return cloakroom.ErrOutcomeUnknown
}

// take makes a page of what waits, nil if nothing does.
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

// close answers what waits and lets nothing more in.
func (b *erasureBatcher) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	for _, n := range b.waiting {
		n.finish(errClosing)
	}
	b.waiting = nil
}

// settle tells the caller of n what came of it.
func (e *pendingErasure) finish(err error) {
	e.err = err
	close(e.done)
}

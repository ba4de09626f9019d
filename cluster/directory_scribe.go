package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// maxNotes bounds the erasures that wait to be recorded.
const maxNotes = 4096

// scribe gathers the erasures of this node that are to be recorded. While one
// command is on its way, the next one fills.
type scribe struct {
	wake chan struct{} // holds one

	mu      sync.Mutex
	closed  bool
	waiting []*note
}

// note is one erasure to be recorded.
type note struct {
	erasure directory.Erasure
	page    *page // nil while it waits; under scribe.mu
	done    chan struct{}
	err     error // set before done is closed
}

// page is a command on its way, and its notes.
type page struct {
	notes  []*note
	ctx    context.Context // over when nobody waits for any of them
	cancel context.CancelFunc
	left   int // callers that wait no longer; under scribe.mu
}

func newScribe() *scribe { return &scribe{wake: make(chan struct{}, 1)} }

func (s *scribe) push(n *note) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return errClosing
	case len(s.waiting) >= maxNotes:
		return fmt.Errorf("%d erasures wait: %w", maxNotes, cloakroom.ErrOverloaded)
	}
	s.waiting = append(s.waiting, n)
	select {
	case s.wake <- struct{}{}:
	default:
	}
	return nil
}

// leave tells that n's caller waits no longer. It returns how n stands.
func (s *scribe) leave(n *note) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if n.page == nil {
		s.waiting = slices.DeleteFunc(s.waiting, func(other *note) bool { return other == n })
		return cloakroom.ErrUnavailable
	}
	if n.page.left++; n.page.left == len(n.page.notes) {
		n.page.cancel()
	}
	return cloakroom.ErrOutcomeUnknown
}

// take makes a page of what waits, nil if nothing does.
func (s *scribe) take(ctx context.Context) *page {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := min(len(s.waiting), directory.MaxRecorded)
	if n == 0 {
		return nil
	}
	p := &page{notes: slices.Clone(s.waiting[:n])}
	s.waiting = slices.Delete(s.waiting, 0, n)
	p.ctx, p.cancel = context.WithCancel(ctx)
	for _, n := range p.notes {
		n.page = p
	}
	return p
}

// close answers what waits and lets nothing more in.
func (s *scribe) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	for _, n := range s.waiting {
		n.settle(errClosing)
	}
	s.waiting = nil
}

// settle tells the caller of n what came of it.
func (n *note) settle(err error) {
	n.err = err
	close(n.done)
}

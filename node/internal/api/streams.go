package api

import (
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom"
)

// streams counts the open streams and enforces their limits, so that one principal cannot take all slots.
type streams struct {
	limit, each int

	open    atomic.Int64  // streams whose response header has been written
	dropped atomic.Uint64 // streams ended since the start because the caller did not read

	overLimit, overEach atomic.Uint64 // refused since the start

	mu    sync.Mutex
	all   int
	named map[string]int // open streams by principal; zero counts are deleted
}

var errNoStream = fmt.Errorf("open stream: %w", cloakroom.ErrOverloaded)

// enter takes a slot. It returns [cloakroom.ErrOverloaded] if the node has none left, and [cloakroom.ErrRate]
// if the principal has reached its limit.
func (s *streams) enter(principal string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.all >= s.limit:
		s.overLimit.Add(1)
		return errNoStream
	case s.named[principal] >= s.each:
		s.overEach.Add(1)
		return cloakroom.Because(cloakroom.ErrRate, "this principal has reached its limit of open streams")
	}
	s.all++
	s.named[principal]++
	return nil
}

// leave releases the slot.
func (s *streams) leave(principal string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all--
	s.named[principal]--
	if s.named[principal] == 0 {
		delete(s.named, principal)
	}
}

package scan

import (
	"context"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/securemem"
)

const (
	// MaxChecked is how many values one writer may add to a [Check]. Further writers join it until it has that many.
	MaxChecked = 128
	// checkDelay is how long a check waits at most for the one before it, so that a slow node delays no writer twice.
	checkDelay = 5 * time.Millisecond
	// checkTimeout bounds a check. It leaves its writers time to ask again, with retries.
	checkTimeout = time.Second
)

// Check asks the leader of every shard once: for the reservations of some unique values, and then for the people who
// have them. The writers of a node share it.
type Check struct {
	// Guarded by the mutex of openChecks until the check has begun.
	tokens    []cloakroom.RecordToken // under which the values are reserved
	encrypted [][]byte                // the values, as in a searchRequest
	begun     bool

	done   chan struct{}
	result *CheckResult // nil if a leader has not answered
}

// CheckResult is what a [Check] has found, for the values of all its writers.
type CheckResult struct {
	Reservations [][]command.Reservation // for each shard
	Free         bool                    // no shard had a hit after it had read its reservations
}

// openChecks holds the newest check of each field, until that is done.
type openChecks struct {
	mu     sync.Mutex
	newest map[search.Field]*Check
}

// StartCheck adds values of a field to a check that has not begun. It keeps no reference to them.
func (s *Searcher) StartCheck(f search.Field, tokens []cloakroom.RecordToken, values [][]byte) (*Check, error) {
	encrypted, err := s.encrypt(f.Number, values)
	if err != nil {
		return nil, err
	}
	s.checks.mu.Lock()
	defer s.checks.mu.Unlock()
	c := s.checks.newest[f]
	if c == nil || c.begun || len(c.tokens) >= MaxChecked {
		previous := c
		c = &Check{done: make(chan struct{})}
		s.checks.newest[f] = c
		go s.runAfter(previous, f, c) // ends after checkDelay and checkTimeout
	}
	c.tokens = append(c.tokens, tokens...)
	c.encrypted = append(c.encrypted, encrypted...)
	return c, nil
}

// Wait returns the result, or nil if the check has failed or ctx has ended.
func (c *Check) Wait(ctx context.Context) *CheckResult {
	select {
	case <-c.done:
		return c.result
	case <-ctx.Done():
		return nil
	}
}

// runAfter lets writers join c while the previous check, if any, is under way. Then it runs c.
func (s *Searcher) runAfter(previous *Check, f search.Field, c *Check) {
	defer close(c.done)
	if previous != nil {
		select {
		case <-previous.done:
		case <-time.After(checkDelay):
		}
	}
	s.checks.mu.Lock()
	c.begun = true
	s.checks.mu.Unlock()

	c.result = s.runCheck(f, c)

	s.checks.mu.Lock()
	defer s.checks.mu.Unlock()
	if s.checks.newest[f] == c {
		delete(s.checks.newest, f)
	}
}

func (s *Searcher) runCheck(f search.Field, c *Check) *CheckResult {
	if !s.serving.TryRLock() {
		return nil // the service is closed
	}
	defer s.serving.RUnlock()
	ctx, cancel := context.WithTimeout(context.Background(), checkTimeout)
	defer cancel()
	query, err := s.NewQuery(ctx, f, len(c.encrypted))
	if err != nil {
		return nil
	}
	defer query.Close()

	scan := s.NewScan(query, f, nil, store.Linearizable)
	scan.request.Values = c.encrypted
	scan.request.Reserved = c.tokens
	scan.request.Limit = 1
	securemem.Do(func() { err = scan.request.open(query) })
	if err != nil {
		return nil
	}
	parts := scan.remaining()
	scan.ask(ctx, scan.toRepeat(parts, false), 0)

	result := &CheckResult{Free: true}
	for i := range parts {
		p := &parts[i]
		if !p.Checked {
			return nil
		}
		result.Reservations = append(result.Reservations, p.Reservations)
		if p.Failed || !p.Done || len(p.Hits) > 0 {
			result.Free = false
		}
	}
	return result
}

// noteReservations keeps the reservations that this node has read as the shard's leader. The spans of read point into buf.
func (p *searchPart) noteReservations(read *cluster.Part, buf []byte) {
	records := command.Records{Buf: buf, Spans: read.Spans}
	for i, token := range read.Tokens {
		if r, there := command.DecodeReservation(token, records.At(i)); there {
			p.Reservations = append(p.Reservations, r)
		}
	}
	p.Checked = true
}

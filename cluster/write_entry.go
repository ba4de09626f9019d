package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
)

// batcher turns the queue of one shard into entries while this node leads the shard.
type batcher struct {
	*groups.Group
	shard   cloakroom.ShardID
	cfg     *Config
	queue   *queue
	running sync.WaitGroup

	lastTime      atomic.Int64  // newest shard time proposed, in Unix milliseconds
	timePending   atomic.Bool   // a time command is in flight
	levelPending  atomic.Bool   // a level command is in flight
	lastTimeIndex atomic.Uint64 // index of the last time command; 0 if a write came with it or after it
	pace          pace          // detects jumps of the clock between proposed shard times
	overrun       overrun

	refusals     atomic.Pointer[refusals] // nil after a write has succeeded
	reservations reservations
}

// propose queues p and waits for its results. Either propose or the batcher releases p.memory.
func (b *batcher) propose(ctx context.Context, p *proposal) error {
	if err := ctx.Err(); err != nil {
		p.memory.release()
		return fmt.Errorf("%w: %w", cloakroom.ErrOverloaded, err)
	}
	if err := b.queue.push(p); err != nil {
		p.memory.release()
		return err
	}
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
	}
	if b.queue.withdraw(p) {
		p.memory.release()
		return fmt.Errorf("%w: not proposed in time: %w", cloakroom.ErrOverloaded, ctx.Err())
	}
	p.abandoned = true // the batcher still owns p
	return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, ctx.Err())
}

// run forms entries and proposes them one at a time. Commands that arrive while an entry is in
// flight become the next entry. There is no timer, so a single writer never waits, and many
// writers share an entry. run returns when the queue is closed and empty.
func (b *batcher) run() {
	var batch, encrypted []byte
	var parts []entryPart
	for b.queue.await() {
		if err := b.queue.refused(); err != nil {
			b.failQueued(err)
			continue
		}
		m, _ := b.Lead()
		if m == nil {
			b.failQueued(local.ErrNotLeader)
			continue
		}
		if err := m.Replica.AwaitSpace(context.Background()); err != nil {
			b.failQueued(groups.RedirectIfDeposed(m, err))
			continue
		}
		batch, parts = b.queue.fill(batch[:0], parts[:0], b.reservations.entryLimit)
		if len(parts) == 0 {
			continue // the last proposal was withdrawn meanwhile
		}
		awaited := hasWaiter(parts)
		shared := len(parts) > 1
		term, _ := m.Replica.Lead() // after fill, so that no command names a reservation of a later term
		onlyIn := replica.AnyTerm
		if reserved := b.reservations.namedIn(leadership{m, term}, batch); len(reserved) > 0 {
			batch, parts = b.prependReservations(reserved, batch, parts)
			onlyIn = term
		}
		var err error
		lost := new(replica.Undecided)
		encrypted, err = b.send(m, onlyIn, batch, encrypted, parts)
		switch {
		case errors.As(err, &lost):
			b.resolveUndecided(slices.Clone(parts), lost)
		case err != nil:
			b.fail(parts, err)
		case awaited:
			b.lastTimeIndex.Store(0) // a time command may have shared the entry
			if b.queue.staysEmpty(shared) {
				m.Replica.Announce()
			}
		}
		if cap(batch) > 2*cloakroom.MaxEntryBytes {
			batch = nil
			encrypted = nil
		}
		clear(parts)
	}
}

// send encrypts one entry, proposes it for a term or [replica.AnyTerm], and delivers its results. It returns the
// buffer for the next encrypted entry. After an error that is nil, because Raft may still hold the buffer.
func (b *batcher) send(m *groups.Member, term uint64, batch, encrypted []byte, parts []entryPart) ([]byte, error) {
	encrypted, err := b.cfg.SealBatch(encrypted[:0], uint32(b.shard), m.Generation, batch)
	if err != nil {
		return nil, fmt.Errorf("encrypt batch: %w: %w", cloakroom.ErrUnavailable, err)
	}
	index, answer, err := m.Replica.ApplyIn(term, encrypted)
	if err != nil {
		return nil, groups.RedirectIfDeposed(m, err)
	}
	if err := b.deliver(parts, index, answer); err != nil {
		return nil, err
	}
	return encrypted, nil
}

// deliver distributes the results of an entry, and finishes each proposal that has all its results.
func (b *batcher) deliver(parts []entryPart, index uint64, answer any) error {
	results, ok := answer.([]command.Result)
	if want := countItems(parts); !ok || len(results) != want {
		return fmt.Errorf("%s answered %d of %d commands: %w", b.ID, len(results), want, cloakroom.ErrOutcomeUnknown)
	}
	for _, part := range parts {
		part.p.results = append(part.p.results, results[:part.n]...)
		results = results[part.n:]
		part.p.index = index
		if len(part.p.results) == len(part.p.ends) {
			part.p.finish()
		}
	}
	return nil
}

// hasWaiter reports whether a caller waits for an entry. No caller waits for a time command, so
// followers may learn of its commit a little later.
func hasWaiter(parts []entryPart) bool {
	for _, part := range parts {
		if part.p.onDone == nil {
			return true
		}
	}
	return false
}

// countItems returns the number of commands in an entry.
func countItems(parts []entryPart) int {
	n := 0
	for _, part := range parts {
		n += part.n
	}
	return n
}

// fail fails every proposal in parts with err. A proposal that was partly applied by an earlier
// entry gets an unknown outcome. Only the batcher may call fail, because only it knows that
// nothing else is in flight.
func (b *batcher) fail(parts []entryPart, err error) {
	for _, part := range parts {
		b.queue.drop(part.p)
	}
	failParts(parts, err)
}

// failParts is [batcher.fail] for proposals that are no longer queued. One that also had commands in an earlier entry
// was applied in part, so its outcome is unknown.
func failParts(parts []entryPart, err error) {
	for _, part := range parts {
		part.p.err = err
		if part.p.taken > part.n {
			part.p.err = fmt.Errorf("%w: applied in part: %w", cloakroom.ErrOutcomeUnknown, withoutSentinels(err))
		}
		part.p.finish()
	}
}

// failQueued fails every queued proposal with err. Only the batcher may call it, while no entry
// is in flight.
func (b *batcher) failQueued(err error) {
	b.queue.mu.Lock()
	waiting := b.queue.waiting
	b.queue.waiting = nil
	b.queue.bytes = 0
	b.queue.mu.Unlock()
	parts := make([]entryPart, 0, len(waiting))
	for _, p := range waiting {
		parts = append(parts, entryPart{p: p})
	}
	b.fail(parts, err)
}

// resolveUndecided finishes the proposals of an entry whose leader was deposed, once the entry's
// outcome is known. It waits in a new goroutine, so that the batcher, its only caller, can continue.
func (b *batcher) resolveUndecided(parts []entryPart, lost *replica.Undecided) {
	for _, part := range parts {
		b.queue.drop(part.p)
	}
	last := parts[len(parts)-1].p // only the last proposal can have items that are not in the entry
	cut := last.taken < len(last.ends)
	b.running.Go(func() { // ends after groups.OutcomeTimeout, or with b.OutcomeCtx
		index, answer, err := groups.AwaitOutcome(b.OutcomeCtx, lost, groups.OutcomeTimeout)
		if err == nil {
			err = b.deliver(parts, index, answer)
		}
		if err != nil {
			failParts(parts, err)
		} else if cut {
			last.err = fmt.Errorf("%w: applied in part: the lead was lost", cloakroom.ErrOutcomeUnknown)
			last.finish()
		}
	})
}

// drain refuses new proposals and waits for the queued ones. After [groups.ShortOutcomeTimeout], it stops waiting to
// learn whether the entries of a deposed leader were committed.
func (b *batcher) drain() {
	b.queue.close()
	defer b.CancelOutcomes()
	late, cancel := context.WithTimeout(context.Background(), groups.ShortOutcomeTimeout)
	defer cancel()
	stop := context.AfterFunc(late, b.CancelOutcomes)
	defer stop()
	b.running.Wait()
}

// withoutSentinels returns an error with only the text of err. A sentinel error that err wraps, such as
// ErrUnavailable, would tell the caller that the request had no effect.
func withoutSentinels(err error) error { return fmt.Errorf("%v", err) }

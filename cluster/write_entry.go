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
	"cloakroom/cluster/replica"
)

// batcher turns the queue of one shard into entries while this node leads the shard.
type batcher struct {
	*group
	shard   cloakroom.ShardID
	cfg     *Config
	queue   *queue
	running sync.WaitGroup

	lastTime      atomic.Int64  // newest shard time proposed, unix milliseconds
	timePending   atomic.Bool   // a time command is on its way
	levelPending  atomic.Bool   // a level command is on its way
	lastTimeIndex atomic.Uint64 // index of the last one; 0 if a write came with it or after it
	pace          pace          // of the times told
	overrun       overrun
}

// propose queues p and waits for its results. The claim of p is released here, or left to
// the batcher.
func (b *batcher) propose(ctx context.Context, p *proposal) error {
	if err := ctx.Err(); err != nil {
		p.claim.release()
		return fmt.Errorf("%w: %w", cloakroom.ErrOverloaded, err)
	}
	if err := b.queue.push(p); err != nil {
		p.claim.release()
		return err
	}
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
	}
	if b.queue.withdraw(p) {
		p.claim.release()
		return fmt.Errorf("%w: not proposed in time: %w", cloakroom.ErrOverloaded, ctx.Err())
	}
	p.abandoned = true // the batcher still has it
	return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, ctx.Err())
}

// write forms entries and proposes them, one at a time: while one is in
// flight, what arrives becomes the next. There is no timer, so a lone writer
// waits for nothing and many share an entry. It ends when the queue is closed
// and empty.
func (b *batcher) run() {
	var batch, sealed []byte
	var parts []entryPart
	for b.queue.await() {
		if err := b.queue.refused(); err != nil {
			b.failQueued(err)
			continue
		}
		m, _ := b.lead()
		if m == nil {
			b.failQueued(errNotLeader)
			continue
		}
		if err := m.replica.AwaitRoom(context.Background()); err != nil {
			b.failQueued(redirectIfDeposed(m, err))
			continue
		}
		batch, parts = b.queue.fill(batch[:0], parts[:0])
		if len(parts) == 0 {
			continue // the last one was withdrawn meanwhile
		}
		awaited := hasWaiter(parts)
		var err error
		lost := new(replica.Undecided)
		if sealed, err = b.send(m, batch, sealed, parts); errors.As(err, &lost) {
			b.resolveUndecided(slices.Clone(parts), lost)
		} else if err != nil {
			b.fail(parts, err)
		} else if awaited {
			b.lastTimeIndex.Store(0) // a time may have shared the entry
			if b.queue.staysEmpty(len(parts) > 1) {
				m.replica.Announce()
			}
		}
		if cap(batch) > 2*cloakroom.MaxEntryBytes {
			batch, sealed = nil, nil
		}
		clear(parts)
	}
}

// send seals and proposes one entry and hands out its results. It returns the
// buffer for the next sealed entry: nil after an error, since raft may still
// hold the one that failed.
func (b *batcher) send(m *member, batch, sealed []byte, parts []entryPart) ([]byte, error) {
	sealed, err := b.cfg.SealBatch(sealed[:0], uint32(b.shard), m.generation, batch)
	if err != nil {
		return nil, fmt.Errorf("seal batch: %w: %w", cloakroom.ErrUnavailable, err)
	}
	index, answer, err := m.replica.Apply(sealed)
	if err != nil {
		return nil, redirectIfDeposed(m, err)
	}
	if err := b.deliver(parts, index, answer); err != nil {
		return nil, err
	}
	return sealed, nil
}

// deliver hands out the results of an entry, and answers those who have all of
// theirs.
func (b *batcher) deliver(parts []entryPart, index uint64, answer any) error {
	results, ok := answer.([]command.Result)
	if want := countItems(parts); !ok || len(results) != want {
		return fmt.Errorf("%s answered %d of %d commands: %w", b.id, len(results), want, cloakroom.ErrOutcomeUnknown)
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

// awaited reports whether somebody waits for an entry. Nobody waits for the
// time, and so the others may learn of it a little later.
func hasWaiter(parts []entryPart) bool {
	for _, part := range parts {
		if part.p.onDone == nil {
			return true
		}
	}
	return false
}

// items counts the items of an entry.
func countItems(parts []entryPart) int {
	n := 0
	for _, part := range parts {
		n += part.n
	}
	return n
}

// fail answers everybody who had a part in an entry with err. A writer that had something in an
// earlier entry gets an unknown outcome, since that was done. Only the batcher calls it:
// it knows that nothing else is in flight.
func (b *batcher) fail(parts []entryPart, err error) {
	for _, part := range parts {
		b.queue.drop(part.p)
	}
	failParts(parts, err)
}

// tell is fail for what is in no queue any more.
func failParts(parts []entryPart, err error) {
	for _, part := range parts {
		part.p.err = err
		if part.p.taken > part.n {
			part.p.err = fmt.Errorf("%w: applied in part: %w", cloakroom.ErrOutcomeUnknown, withoutSentinels(err))
		}
		part.p.finish()
	}
}

// refuse answers everybody in the queue with err: nothing of theirs is in an entry that is
// in flight. Only the batcher calls it.
func (b *batcher) failQueued(err error) {
	b.queue.mu.Lock()
	waiting := b.queue.waiting
	b.queue.waiting, b.queue.bytes = nil, 0
	b.queue.mu.Unlock()
	parts := make([]entryPart, 0, len(waiting))
	for _, p := range waiting {
		parts = append(parts, entryPart{p: p})
	}
	b.fail(parts, err)
}

// leave answers everybody who has a part in an entry whose leader was deposed, once it is
// known what became of it. The batcher, which alone calls it, goes on meanwhile.
func (b *batcher) resolveUndecided(parts []entryPart, lost *replica.Undecided) {
	for _, part := range parts {
		b.queue.drop(part.p)
	}
	last := parts[len(parts)-1].p // of the others nothing is left
	cut := last.taken < len(last.ends)
	b.running.Go(func() { // ends after outcomeTimeout, or with b.patience
		index, answer, err := awaitOutcome(b.outcomeCtx, lost, outcomeTimeout)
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

// drain finishes what is queued and lets nothing more in.
func (b *batcher) drain() {
	b.queue.close()
	defer b.cancelOutcomes()
	late, cancel := context.WithTimeout(context.Background(), shortOutcomeTimeout)
	defer cancel()
	defer context.AfterFunc(late, b.cancelOutcomes)()
	b.running.Wait()
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// recordTimeout limits one attempt to record a batch. The next attempt may go to another node;
// recording an erasure twice is harmless.
const recordTimeout = time.Second

// RecordErasure adds e to the directory's ledger and returns once it is committed. It is
// idempotent. Erasures that arrive while a command is in flight share the next command.
//
// [cloakroom.ErrMalformed] means that e does not match the directory. If ctx ends first, the
// error is [cloakroom.ErrOutcomeUnknown] if e was sent, and [cloakroom.ErrUnavailable] if not.
// [cloakroom.ErrMemoryFull] means that the ledger is full, and [cloakroom.ErrOverloaded] that
// too many erasures are queued.
func (dc *dirClient) RecordErasure(ctx context.Context, e directory.Erasure) error {
	e.Fields = slices.Clone(e.Fields)
	slices.Sort(e.Fields)
	if fault := e.Fault(dc.Directory()); fault != "" {
		return fmt.Errorf("record erasure: %s: %w", fault, cloakroom.ErrMalformed)
	}
	n := &pendingErasure{erasure: e, done: make(chan struct{})}
	if err := dc.erasures.push(n); err != nil {
		return fmt.Errorf("record erasure: %w", err)
	}
	var err error
	select {
	case <-n.done:
		err = n.err
	case <-ctx.Done():
		err = fmt.Errorf("%w: %w", dc.erasures.abandon(n), ctx.Err())
	}
	if err != nil {
		return fmt.Errorf("record erasure: %w", err)
	}
	return nil
}

// recordErasuresLoop records the queued erasures, one batch at a time, until the cluster closes.
func (dc *dirClient) recordErasuresLoop() {
	defer dc.erasures.close()
	for {
		select {
		case <-dc.erasures.wake:
		case <-dc.ctx.Done():
			return
		}
		for p := dc.erasures.nextBatch(dc.ctx); p != nil; p = dc.erasures.nextBatch(dc.ctx) {
			err := dc.recordBatch(p)
			p.cancel()
			for _, n := range p.erasures {
				n.finish(err)
			}
		}
	}
}

// recordBatch adds p to the ledger. It retries until it succeeds, fails permanently, or all
// callers have given up.
func (dc *dirClient) recordBatch(p *erasureBatch) error {
	cmd := directory.RecordErasures{Entries: make([]directory.Erasure, len(p.erasures))}
	for i, n := range p.erasures {
		cmd.Entries[i] = n.erasure
	}
	data, err := (&directory.Command{RecordErasures: &cmd}).Append(nil)
	if err != nil {
		return err
	}
	for try := 0; ; try++ {
		memberChanged, leaderChanged := dc.dir.watch()
		e := &changeRequest{dirClient: dc, data: data}
		err := dc.tryRecord(p.ctx, e)
		switch {
		case err == nil && e.result.Code == directory.Exhausted:
			err = fmt.Errorf("the ledger is full: %w", cloakroom.ErrMemoryFull)
			dc.monitor.tracker.noteRefusal(err)
			return err
		case err == nil:
			return e.result.Err()
		case p.ctx.Err() != nil:
			return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, p.ctx.Err())
		case dc.alone() || !isRetryable(err):
			return err
		}
		if over := dc.backoff(p.ctx, memberChanged, leaderChanged, try); over != nil {
			return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, over)
		}
	}
}

// tryRecord makes one attempt to send e to the directory's leader.
func (dc *dirClient) tryRecord(ctx context.Context, e *changeRequest) error {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	return dc.router.sendToLeader(ctx, dc.dir, e)
}

// isRetryable reports whether recording may succeed if it is tried again. That includes an
// unknown outcome, because the ledger ignores duplicates.
func isRetryable(err error) bool {
	for _, kind := range []error{cloakroom.ErrOutcomeUnknown, cloakroom.ErrOverloaded, cloakroom.ErrUnavailable, cloakroom.ErrStarting} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}

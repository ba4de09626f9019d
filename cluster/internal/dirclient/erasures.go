package dirclient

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

// RecordErasure adds e to the ledger, and returns once it is committed. Erasures that arrive while
// a command is in flight share the next command.
func (dc *Client) RecordErasure(ctx context.Context, e directory.Erasure) error {
	e.Fields = slices.Clone(e.Fields)
	slices.Sort(e.Fields)
	if fault := e.Fault(dc.local.Directory()); fault != "" {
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

// RecordErasuresLoop records the queued erasures, one batch at a time, until the cluster closes.
func (dc *Client) RecordErasuresLoop() {
	defer dc.erasures.close()
	for {
		select {
		case <-dc.erasures.wake:
		case <-dc.local.Ctx.Done():
			return
		}
		for p := dc.erasures.nextBatch(dc.local.Ctx); p != nil; p = dc.erasures.nextBatch(dc.local.Ctx) {
			finishBatch(p.erasures, func(list []*pendingErasure) error { return dc.recordBatch(p.ctx, list) })
			p.cancel()
		}
	}
}

// finishBatch records erasures, and gives each caller its result. If the ledger is too full for erasures of single fields, those
// fail, and the erasures of whole subjects are recorded in a second attempt.
func finishBatch(list []*pendingErasure, record func([]*pendingErasure) error) {
	err := record(list)
	var whole []*pendingErasure
	for _, n := range list {
		if len(n.erasure.Fields) == 0 {
			whole = append(whole, n)
		} else {
			n.finish(err)
		}
	}
	if errors.Is(err, cloakroom.ErrMemoryFull) && len(whole) > 0 {
		err = record(whole)
	}
	for _, n := range whole {
		n.finish(err)
	}
}

// recordBatch adds erasures to the ledger. It retries until it succeeds, fails permanently, or all
// callers have given up.
func (dc *Client) recordBatch(ctx context.Context, list []*pendingErasure) error {
	cmd := directory.RecordErasures{Entries: make([]directory.Erasure, len(list))}
	for i, n := range list {
		cmd.Entries[i] = n.erasure
	}
	data, err := (&directory.Command{RecordErasures: &cmd}).Append(nil)
	if err != nil {
		return err
	}
	for try := 0; ; try++ {
		memberChanged, leaderChanged := dc.groups.Dir.Watch()
		attempt, cancel := context.WithTimeout(ctx, recordTimeout)
		result, err := dc.ChangeEncoded(attempt, data)
		cancel()
		switch {
		case err == nil && result.Code == directory.Exhausted:
			err = fmt.Errorf("the ledger is full: %w", cloakroom.ErrMemoryFull)
			dc.net.Tracker.NoteRefusal(err)
			return err
		case err == nil:
			return result.Err()
		case ctx.Err() != nil:
			return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, ctx.Err())
		case dc.local.Alone() || !isRetryable(err):
			return err
		}
		if over := dc.local.Backoff(ctx, memberChanged, leaderChanged, try); over != nil {
			return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, over)
		}
	}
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

package dirclient

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
)

// leaderCheckInterval is how often an attempt to record a batch checks that the node it waits for still leads.
const leaderCheckInterval = time.Second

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
		req := &recordRequest{changeRequest{dirClient: dc, data: data}}
		err := dc.net.Router.SendToLeader(ctx, dc.groups.Dir, req)
		switch {
		case err == nil && req.result.Code == directory.Exhausted:
			err = fmt.Errorf("the ledger is full: %w", cloakroom.ErrMemoryFull)
			dc.net.Tracker.NoteRefusal(err)
			return err
		case err == nil:
			return req.result.Err()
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

// recordRequest is a changeRequest that waits for a node only while it leads, however slow its commit is. The next
// attempt then goes to the next leader; recording an erasure twice is harmless.
type recordRequest struct{ changeRequest }

func (r *recordRequest) RunLocal(ctx context.Context) error {
	ctx, cancel := r.dirClient.whileLeading(ctx, r.dirClient.local.Name)
	defer cancel()
	return r.changeRequest.RunLocal(ctx)
}

func (r *recordRequest) RunRemote(ctx context.Context, node string) (string, error) {
	ctx, cancel := r.dirClient.whileLeading(ctx, node)
	defer cancel()
	return r.changeRequest.RunRemote(ctx, node)
}

// whileLeading returns a context that ends at the first check at which node does not lead the directory.
func (dc *Client) whileLeading(ctx context.Context, node string) (context.Context, context.CancelFunc) {
	return wait.WithExtensions(ctx, leaderCheckInterval, func() bool {
		return dc.net.Router.CurrentLeader(dc.groups.Dir) == node
	})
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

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

// recordTimeout is how long one try to record waits for its answer. The next
// one may go to another node; recording twice does no harm.
const recordTimeout = time.Second

// RecordErasure enters e in the ledger of the directory, wherever it is led, and returns
// once the entry is committed. It may be repeated: there is one entry whatever happens.
// Erasures that come while others are on their way go together in the next command, so
// many erasures cost few commands.
//
// [cloakroom.ErrMalformed] says that e does not fit the directory. When ctx
// ends first it is [cloakroom.ErrOutcomeUnknown] if e was on its way,
// [cloakroom.ErrUnavailable] if not. [cloakroom.ErrMemoryFull] says that the
// ledger is full, [cloakroom.ErrOverloaded] that too many wait.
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

// recordErasuresLoop records what comes, a page at a time, until the cluster
// closes.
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

// record has the directory enter p, until it is done or nobody waits any more.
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

// tryRecord takes the errand to the directory's leader once.
func (dc *dirClient) tryRecord(ctx context.Context, e *changeRequest) error {
	ctx, cancel := context.WithTimeout(ctx, recordTimeout)
	defer cancel()
	return dc.router.sendToLeader(ctx, dc.dir, e)
}

// passing reports whether trying again may help after err. What may have been
// done already may be tried again too: the ledger has one entry all the same.
func isRetryable(err error) bool {
	for _, kind := range []error{cloakroom.ErrOutcomeUnknown, cloakroom.ErrOverloaded, cloakroom.ErrUnavailable, cloakroom.ErrStarting} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}

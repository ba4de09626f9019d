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

// recordPatience is how long one try to record waits for its answer. The next
// one may go to another node; recording twice does no harm.
const recordPatience = time.Second

// RecordErasure enters e in the ledger of the directory, wherever it is led, and returns
// once the entry is committed. It may be repeated: there is one entry whatever happens.
// Erasures that come while others are on their way go together in the next command, so
// many erasures cost few commands.
//
// [cloakroom.ErrMalformed] says that e does not fit the directory. When ctx
// ends first it is [cloakroom.ErrOutcomeUnknown] if e was on its way,
// [cloakroom.ErrUnavailable] if not. [cloakroom.ErrMemoryFull] says that the
// ledger is full, [cloakroom.ErrOverloaded] that too many wait.
func (rg *registrar) RecordErasure(ctx context.Context, e directory.Erasure) error {
	e.Fields = slices.Clone(e.Fields)
	slices.Sort(e.Fields)
	if fault := e.Fault(rg.Directory()); fault != "" {
		return fmt.Errorf("record erasure: %s: %w", fault, cloakroom.ErrMalformed)
	}
	n := &note{erasure: e, done: make(chan struct{})}
	if err := rg.scribe.push(n); err != nil {
		return fmt.Errorf("record erasure: %w", err)
	}
	var err error
	select {
	case <-n.done:
		err = n.err
	case <-ctx.Done():
		err = fmt.Errorf("%w: %w", rg.scribe.leave(n), ctx.Err())
	}
	if err != nil {
		return fmt.Errorf("record erasure: %w", err)
	}
	return nil
}

// recordErasures records what comes, a page at a time, until the cluster
// closes.
func (rg *registrar) recordErasures() {
	defer rg.scribe.close()
	for {
		select {
		case <-rg.scribe.wake:
		case <-rg.ctx.Done():
			return
		}
		for p := rg.scribe.take(rg.ctx); p != nil; p = rg.scribe.take(rg.ctx) {
			err := rg.record(p)
			p.cancel()
			for _, n := range p.notes {
				n.settle(err)
			}
		}
	}
}

// record has the directory enter p, until it is done or nobody waits any more.
func (rg *registrar) record(p *page) error {
	cmd := directory.RecordErasures{Entries: make([]directory.Erasure, len(p.notes))}
	for i, n := range p.notes {
		cmd.Entries[i] = n.erasure
	}
	data, err := (&directory.Command{RecordErasures: &cmd}).Append(nil)
	if err != nil {
		return err
	}
	for try := 0; ; try++ {
		mine, its := rg.dir.news()
		e := &changing{registrar: rg, data: data}
		err := rg.tryRecord(p.ctx, e)
		switch {
		case err == nil && e.result.Code == directory.Exhausted:
			err = fmt.Errorf("the ledger is full: %w", cloakroom.ErrMemoryFull)
			rg.monitor.pulse.noteRefusal(err)
			return err
		case err == nil:
			return e.result.Err()
		case p.ctx.Err() != nil:
			return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, p.ctx.Err())
		case rg.alone() || !passing(err):
			return err
		}
		if over := rg.pause(p.ctx, mine, its, try); over != nil {
			return fmt.Errorf("%w: %w", cloakroom.ErrOutcomeUnknown, over)
		}
	}
}

// tryRecord takes the errand to the directory's leader once.
func (rg *registrar) tryRecord(ctx context.Context, e *changing) error {
	ctx, cancel := context.WithTimeout(ctx, recordPatience)
	defer cancel()
	return rg.router.carry(ctx, rg.dir, e)
}

// passing reports whether trying again may help after err. What may have been
// done already may be tried again too: the ledger has one entry all the same.
func passing(err error) bool {
	for _, kind := range []error{cloakroom.ErrOutcomeUnknown, cloakroom.ErrOverloaded, cloakroom.ErrUnavailable, cloakroom.ErrStarting} {
		if errors.Is(err, kind) {
			return true
		}
	}
	return false
}

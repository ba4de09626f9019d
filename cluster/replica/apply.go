package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"cloakroom"
)

// AwaitSpace waits until the log is within its budget, and starts a snapshot if necessary. It returns
// [cloakroom.ErrUnavailable] if that does not free enough space, or if ctx ends. Call it before taking
// work from a queue, while an error still means that nothing was done.
func (r *Replica) AwaitSpace(ctx context.Context) error {
	for tries := 0; ; tries++ {
		changed := r.snapshot.Wait()
		if err := r.stopped(); err != nil {
			return err
		}
		if r.log.pressure() < writersWait {
			return nil
		}
		// Wait for two snapshots: the first may have begun before this call, and so free too little.
		if tries == 2 {
			return fmt.Errorf("log of %s is full: %w", r.cfg.Group, cloakroom.ErrUnavailable)
		}
		select {
		case r.log.due() <- struct{}{}:
		default:
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for room in the log of %s: %w", r.cfg.Group, cloakroom.ErrUnavailable)
		}
	}
}

// Apply proposes one entry and waits until this replica has applied it. It returns the entry's index
// and the machine's result. Only one entry is in flight at a time, so concurrent callers take turns.
//
// The caller must not change data until Apply returns, and never after an error, because raft may still
// be using it. [cloakroom.ErrUnavailable] means that the entry had no effect.
// [cloakroom.ErrOutcomeUnknown] means that it may have been applied, or may be later. If the error is
// an [*Undecided], the caller can wait for the outcome.
func (r *Replica) Apply(data []byte) (uint64, any, error) { return r.ApplyIn(AnyTerm, data) }

// AnyTerm lets [Replica.ApplyIn] append an entry in whichever term the replica leads.
const AnyTerm uint64 = 0

// ErrTermEnded means that an entry was not appended, because the term for which it was proposed is over.
var ErrTermEnded = fmt.Errorf("the entry's term has ended: %w", cloakroom.ErrUnavailable)

// ApplyIn is [Replica.Apply] for an entry that may be appended to the log only in that term. A later leader may
// still commit it.
func (r *Replica) ApplyIn(term uint64, data []byte) (uint64, any, error) {
	if err := r.beginRequest(context.Background()); err != nil {
		return 0, nil, err
	}
	defer r.endRequest()
	return r.applyEntry(term, data)
}

// Outcome holds the machine's result for one entry, or an error as [Replica.Apply] returns it.
type Outcome struct {
	Result any
	Err    error
}

// ApplyAll is [Replica.Apply] for entries that may be applied in any order. They are in flight together, so
// they share writes to disk. Each entry has its own outcome.
func (r *Replica) ApplyAll(entries [][]byte) []Outcome {
	outcomes := make([]Outcome, len(entries))
	if err := r.beginRequest(context.Background()); err != nil {
		for i := range outcomes {
			outcomes[i].Err = err
		}
		return outcomes
	}
	defer r.endRequest()
	var applying sync.WaitGroup
	for i, data := range entries { // raft stores those entries together whose senders already wait
		applying.Go(func() { _, outcomes[i].Result, outcomes[i].Err = r.applyEntry(AnyTerm, data) }) // ends with raft's answer
	}
	applying.Wait()
	return outcomes
}

// applyEntry proposes one entry and waits for its result. The caller must have called beginRequest.
func (r *Replica) applyEntry(term uint64, data []byte) (uint64, any, error) {
	if !r.Leads() {
		return 0, nil, fmt.Errorf("propose to %s: %w", r.cfg.Group, errNotLeader)
	}
	if r.cfg.Store != nil {
		data = slices.Clone(data) // the log keeps it, and shares it with raft
	}
	proposal := r.proposals.propose(term, data)
	future := r.raft.Apply(data, enqueueTimeout)
	err := future.Error()
	r.noteTransferError(err)
	if r.proposals.close(proposal, err) {
		return 0, nil, &Undecided{r, proposal}
	}
	if err != nil {
		return 0, nil, fmt.Errorf("propose to %s: %w: %w", r.cfg.Group, outcome(err), err)
	}
	switch result := future.Response().(type) {
	case nil:
		return 0, nil, fmt.Errorf("propose to %s: no answer: %w", r.cfg.Group, cloakroom.ErrOutcomeUnknown)
	case error:
		return 0, nil, fmt.Errorf("propose to %s: %w: %w", r.cfg.Group, cloakroom.ErrOutcomeUnknown, result)
	default:
		return future.Index(), result, nil
	}
}

// errNotLeader is returned when a follower is asked to do a leader's work.
var errNotLeader = fmt.Errorf("not the leader: %w", cloakroom.ErrUnavailable)

// ErrTransferring means that nothing was done because a leadership transfer is in progress. The
// condition is brief, whether or not the transfer succeeds.
var ErrTransferring = fmt.Errorf("the lead is being handed over: %w", cloakroom.ErrUnavailable)

// outcome maps an error of raft's Apply to one of ours. Only three of raft's own errors guarantee that
// nothing happened.
func outcome(err error) error {
	switch {
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return ErrTransferring
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEnqueueTimeout), errors.Is(err, ErrTermEnded):
		return cloakroom.ErrUnavailable
	}
	return cloakroom.ErrOutcomeUnknown
}

// AppliedIndex returns the index of the last command that this replica has applied. It does not
// block, and the index never decreases.
func (r *Replica) AppliedIndex() uint64 { return r.fsm.command.Load() }

// AwaitApplied waits until this replica has applied the command at index. Pass only an index that
// Apply returned: other entries never reach the machine, so the wait would last until the next command.
func (r *Replica) AwaitApplied(ctx context.Context, index uint64) error {
	for {
		changed := r.fsm.applied.Wait()
		if r.AppliedIndex() >= index {
			return nil
		}
		if err := r.stopped(); err != nil {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for an index of %s: %w", r.cfg.Group, cloakroom.ErrUnavailable)
		case <-r.halted:
		}
	}
}

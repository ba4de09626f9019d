package replica

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom"
)

// Undecided is the error of [Replica.Apply] if the replica lost leadership before the entry was applied.
// It wraps [cloakroom.ErrOutcomeUnknown], but the outcome is usually known soon: the next leader commits
// either the entry or another one at its index. [Undecided.Await] waits for that.
type Undecided struct {
	r        *Replica
	proposal *proposal
}

// Error implements error.
func (u *Undecided) Error() string {
	return fmt.Sprintf("propose to %s: the lead was lost with the entry on its way", u.r.cfg.Group)
}

// Unwrap returns [cloakroom.ErrOutcomeUnknown].
func (u *Undecided) Unwrap() error { return cloakroom.ErrOutcomeUnknown }

// Await waits for the outcome of the entry, and returns the same values as [Replica.Apply]. The error is
// [cloakroom.ErrUnavailable] if another entry was committed at its index, so that it will never be
// applied. It is [cloakroom.ErrOutcomeUnknown] if ctx ends, the replica stops or a snapshot arrives first.
func (u *Undecided) Await(ctx context.Context) (uint64, any, error) {
	ticker := time.NewTicker(outcomePoll)
	defer ticker.Stop()
	for {
		changed := u.r.fsm.applied.Wait()
		switch state, result := u.r.proposals.stateOf(u.proposal); {
		case state == appliedHere:
			return u.proposal.index, result, nil
		case state == replaced, state == undecided && u.r.replaced(u.proposal):
			return 0, nil, fmt.Errorf("propose to %s: another entry took its place: %w", u.r.cfg.Group, errNotLeader)
		case state == skipped:
			return 0, nil, fmt.Errorf("%w: a snapshot came instead", u)
		}
		select {
		case <-changed:
		case <-ticker.C: // a no-op or barrier does not reach the machine, so it wakes nobody
		case <-ctx.Done():
			return 0, nil, fmt.Errorf("%w: %w", u, ctx.Err())
		case <-u.r.halted:
			return 0, nil, u
		}
	}
}

// outcomePoll is how often Await checks the log for the outcome of an entry.
const outcomePoll = 10 * time.Millisecond

// replaced reports whether another entry is committed at the proposal's index.
func (r *Replica) replaced(f *proposal) bool {
	if r.raft.CommitIndex() < f.index {
		return false
	}
	term := r.log.term(f.index) // read after the commit index, since a committed entry cannot change
	return term != 0 && term != f.term
}

// proposal tracks an entry that this replica proposed, until its outcome is known.
type proposal struct {
	data        []byte // the address of this slice identifies the entry when raft stores it
	index, term uint64 // 0 until the entry is stored
	onlyIn      uint64 // the term in which it may be stored, or AnyTerm
	state       proposalState
	result      any
}

// proposalState is the outcome of a proposal.
type proposalState uint8

const (
	undecided   proposalState = iota
	appliedHere               // this replica applied the entry
	replaced                  // another entry was committed at its index
	skipped                   // a snapshot arrived, which may or may not include the entry
)

// proposals holds the proposals whose outcome is not known yet. raft reports an outcome only while
// this replica is the leader.
type proposals struct {
	mu   sync.Mutex // take no other lock while holding it
	open []*proposal
}

// propose registers data that is about to be proposed.
func (f *proposals) propose(term uint64, data []byte) *proposal {
	f.mu.Lock()
	defer f.mu.Unlock()
	p := &proposal{data: data, onlyIn: term}
	f.open = append(f.open, p)
	return p
}

// outdated reports whether one of the entries was proposed for another term than raft has given it. The replica has
// then lost and regained the lead while the entry waited.
func (f *proposals) outdated(logs []*raft.Log) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.open {
		for _, log := range logs {
			if p.onlyIn != AnyTerm && p.onlyIn != log.Term && sameSlice(p.data, log.Data) {
				return true
			}
		}
	}
	return false
}

// stored records index and term of the open proposals among entries that were just stored. It matches
// them by the address of their data, which another leader's entries never share.
func (f *proposals) stored(logs []*raft.Log) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, p := range f.open {
		for _, log := range logs {
			if p.index == 0 && log.Type == raft.LogCommand && sameSlice(p.data, log.Data) {
				p.index, p.term, p.data = log.Index, log.Term, nil
			}
		}
	}
}

// sameSlice reports whether a and b are the same non-empty slice of memory.
func sameSlice(a, b []byte) bool { return len(a) > 0 && len(a) == len(b) && &a[0] == &b[0] }

// applied decides the outcome of all proposals at or before the index of log, which was just applied.
func (f *proposals) applied(log *raft.Log, result any) {
	f.decide(log.Index, func(p *proposal) {
		p.state = replaced // otherwise the machine would have applied it before log
		if p.index == log.Index && p.term == log.Term {
			p.state, p.result = appliedHere, result
		}
	})
}

// skip marks the proposals up to index as skipped, because a snapshot moved the state to that index.
func (f *proposals) skip(index uint64) {
	f.decide(index, func(p *proposal) { p.state = skipped })
}

// decide calls end for each stored proposal at or before index, and removes it from the open ones.
func (f *proposals) decide(index uint64, end func(*proposal)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	left := f.open[:0]
	for _, p := range f.open {
		if p.index == 0 || p.index > index {
			left = append(left, p)
			continue
		}
		end(p)
	}
	clear(f.open[len(left):])
	f.open = left
}

// stateOf returns the state of a proposal, and its result.
func (f *proposals) stateOf(p *proposal) (proposalState, any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return p.state, p.result
}

// close removes a proposal for which raft has returned err. If leadership was lost after the entry was
// stored, the outcome is still unknown: close then keeps the proposal and returns true.
func (f *proposals) close(p *proposal, err error) (open bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if errors.Is(err, raft.ErrLeadershipLost) && p.index > 0 {
		return true
	}
	for i := range f.open {
		if f.open[i] == p {
			last := len(f.open) - 1
			f.open[i], f.open[last] = f.open[last], nil
			f.open = f.open[:last]
			break
		}
	}
	return false
}

package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Lead reports whether this replica is the leader of its group, and in which term. It reports true only
// once the replica has applied an entry of that term. Until then, its commit index may be below an entry
// that an earlier leader acknowledged. The answer is local: only the voters can rule out a newer leader.
func (r *Replica) Lead() (term uint64, ok bool) {
	term = r.leadTerm.Load()
	if term == 0 || r.parked.Load() != nil || r.raft.State() != raft.Leader || r.raft.CurrentTerm() != term {
		return 0, false
	}
	return term, true
}

// Leads is [Replica.Lead] without the term.
func (r *Replica) Leads() bool {
	_, ok := r.Lead()
	return ok
}

// Leader returns the leader as far as this replica knows. It may return this replica before Lead is true.
func (r *Replica) Leader() (Identity, bool) {
	addr, id := r.raft.LeaderWithID()
	return Identity{ID: string(id), Addr: string(addr)}, id != ""
}

// Changed returns a channel that is closed when the leader or the members change, or when this replica
// gains or loses leadership, is parked or is closed. Get the channel before checking the condition.
func (r *Replica) Changed() <-chan struct{} { return r.changed.Wait() }

// Term returns the current term. raft stores a term before it votes in it, so a replica that returns
// t has not voted in any later term.
func (r *Replica) Term() uint64 { return r.raft.CurrentTerm() }

// AwaitLead waits until this replica leads its group and has applied
// everything committed before.
func (r *Replica) AwaitLead(ctx context.Context) error {
	for {
		changed := r.changed.Wait()
		if err := r.stopped(); err != nil {
			return err
		}
		if r.Leads() {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for the lead of %s: %w", r.cfg.Group, ctx.Err())
		}
	}
}

// leadershipLoop handles changes of leadership until the replica halts. raft's LeaderCh keeps only the newest change, so the loop
// can miss a loss of leadership between two won elections. That is why Lead also compares leadTerm with the current term.
func (r *Replica) leadershipLoop() {
	for {
		select {
		case elected := <-r.raft.LeaderCh():
			r.setElectionTimeout(elected)
			if elected {
				r.takeLead()
			}
			r.changed.Notify()
		case <-r.halted:
			return
		}
	}
}

// leadRetry is how long takeLead waits before it tries again, after raft has failed to apply its empty entry.
const leadRetry = 100 * time.Millisecond

// takeLead waits until an entry of the current term is applied, and then sets leadTerm. It returns
// early if leadership is lost.
func (r *Replica) takeLead() {
	for r.raft.State() == raft.Leader && r.stopped() == nil {
		term := r.raft.CurrentTerm()
		if r.steps.AwaitOwnEntry() == nil {
			r.leadTerm.Store(term)
			return
		}
		timer := time.NewTimer(leadRetry)
		select {
		case <-timer.C:
		case <-r.halted:
			timer.Stop()
			return
		}
	}
}

// barrier waits until everything committed so far is applied.
func (r *Replica) barrier() error {
	if err := r.beginRequest(context.Background()); err != nil {
		return err
	}
	defer r.endRequest()
	err := r.raft.Barrier(enqueueTimeout).Error()
	r.noteTransferError(err)
	return err
}

// ProposeNoop proposes an empty entry, so that followers learn of the last commit now instead of after a
// commit timeout. It does not wait for the entry. It is for a leader that has nothing else to propose.
func (r *Replica) ProposeNoop() {
	if _, members := r.members.latest(); len(members) > 1 && r.Leads() {
		r.raft.Barrier(enqueueTimeout) // blocks only until the main loop accepts the entry
	}
}

// InBackoff reports whether this leader's last attempt to replicate to a peer failed. raft then waits
// up to ten seconds before the next, and a transfer to that peer would block writes until it times out.
func (r *Replica) InBackoff(peer Identity) bool {
	_, failed := r.trans.failing.Load(raft.ServerID(peer.ID))
	return failed
}

// TransferLead transfers leadership to another voter. It returns once this replica has stepped down,
// which takes a round trip. After an error the replica may still be the leader, and then accepts
// entries again. The errors are [cloakroom.ErrUnavailable] and [cloakroom.ErrOutcomeUnknown].
func (r *Replica) TransferLead(ctx context.Context, to Identity) error {
	failed := func(err error) error { return fmt.Errorf("transfer lead of %s: %w", r.cfg.Group, err) }
	if err := r.beginRequest(ctx); err != nil {
		return failed(err)
	}
	if !r.Leads() {
		r.endRequest()
		return failed(errNotLeader)
	}
	at := raft.ServerAddress(to.Addr)
	err := r.await(ctx, func() raft.IndexFuture {
		future := r.raft.LeadershipTransferToServer(raft.ServerID(to.ID), at)
		return transferFuture{future, func(err error) {
			if err != nil && r.raft.State() == raft.Leader {
				// A transfer can wait forever for a replication that hangs in a connection (raft
				// issue 696). Block the peer long enough for several requests to fail, since the
				// replication may try another request first.
				r.steps.blockPeer(at)
			}
		}}
	})
	if err != nil {
		return failed(err)
	}
	return r.stopped()
}

// transferFuture wraps the future of a leadership transfer, and passes its error to then.
type transferFuture struct {
	raft.Future
	then func(error)
}

// Index implements raft.IndexFuture; a transfer has none.
func (f transferFuture) Index() uint64 { return 0 }

// Error waits for the result for at most transferTimeout. raft never responds if its main loop ends
// while the request is still queued.
func (f transferFuture) Error() error {
	answer := make(chan error, 1)
	go func() { answer <- f.Future.Error() }() // ends with raft's response
	timer := time.NewTimer(transferTimeout)
	defer timer.Stop()
	var err error
	select {
	case err = <-answer:
	case <-timer.C:
		err = errors.New("no answer")
	}
	f.then(err)
	return err
}

// transferTimeout is far above the time that raft needs to respond, which is two election timeouts
// of a leader.
const transferTimeout = 4 * time.Second

// noteTransferError records whether err says that a leadership transfer is in progress.
func (r *Replica) noteTransferError(err error) {
	r.refused.Store(errors.Is(err, raft.ErrLeadershipTransferInProgress))
}

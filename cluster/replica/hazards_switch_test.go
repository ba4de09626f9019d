package replica

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// hazards disables workarounds, each of which prevents a failure that was observed. The tests use it to
// show that a workaround is needed. The zero value disables none.
type hazards struct {
	// ReadBeforeOwnTerm lets a replica act as leader as soon as it is elected. Its commit index may
	// then be below an entry that an earlier leader acknowledged.
	ReadBeforeOwnTerm bool
	// NoTransferWatchdog does not park a leader that refuses all entries after a transfer that never
	// ended (raft issue 696).
	NoTransferWatchdog bool
	// NoInstallWatchdog does not park a follower that installs one snapshot after another without
	// making progress (raft issue 697).
	NoInstallWatchdog bool
	// TakenBack lets a snapshot replace a state that is newer. Normally that parks the replica.
	TakenBack bool
	// VotersByName sends the candidate's ID in vote requests. A voter that has not learned of the
	// candidate's promotion then refuses, and the group may be left without a leader.
	VotersByName bool
	// OldSnapshot starts the replica from a snapshot of an earlier incarnation. raft adopts it,
	// including its configuration.
	OldSnapshot *oldSnapshot
	// RecoverCluster starts the replica from such a snapshot with raft.RecoverCluster. The replica's
	// term then restarts below the snapshot's.
	RecoverCluster *oldSnapshot
}

// oldSnapshot is the snapshot of an earlier incarnation of a replica that has lost its log.
type oldSnapshot struct {
	State       []byte // as a View wrote it
	Index, Term uint64
	Members     []Member
}

// disable is a Config.beforeRaft that replaces the selected workarounds of r.
func (h hazards) disable(r *Replica, conf *raft.Config, logs raft.LogStore, stable raft.StableStore) error {
	if h.ReadBeforeOwnTerm {
		r.steps.AwaitOwnEntry = func() error { return nil }
	}
	if h.NoTransferWatchdog {
		r.steps.blockPeer, r.steps.parkStuck = func(raft.ServerAddress) {}, func(error) {}
	}
	if h.NoInstallWatchdog {
		r.steps.parkOnGap = func(error) {}
	}
	if h.TakenBack {
		r.snaps.floor = noFloor
	}
	if h.VotersByName {
		r.steps.transport = byName{r.trans}
	}
	return h.loadOldSnapshot(r, conf, logs, stable)
}

func noFloor() uint64 { return 0 }

// byName is a transport that sends raft's vote requests unchanged.
type byName struct{ *transport }

// RequestVote implements raft.Transport.
func (t byName) RequestVote(id raft.ServerID, at raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	t.beforeVote()
	return t.withRetry(at, func() error { return t.NetworkTransport.RequestVote(id, at, req, resp) })
}

// RequestPreVote implements raft.WithPreVote.
func (t byName) RequestPreVote(id raft.ServerID, at raft.ServerAddress, req *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	return t.withRetry(at, func() error { return t.NetworkTransport.RequestPreVote(id, at, req, resp) })
}

// loadOldSnapshot puts the snapshot of OldSnapshot or RecoverCluster, if one is set, into the replica's stores.
func (h hazards) loadOldSnapshot(r *Replica, conf *raft.Config, logs raft.LogStore, stable raft.StableStore) error {
	old := h.OldSnapshot
	if old == nil {
		old = h.RecoverCluster
	}
	if old == nil {
		return nil
	}
	members := configuration(old.Members)
	s, err := r.snaps.Create(1, old.Index, old.Term, members, 1, r.trans)
	if err != nil {
		return err
	}
	taken := s.(*sink)
	taken.plain = true
	if _, err := taken.Write(old.State); err != nil {
		return err
	}
	if err := taken.Close(); err != nil {
		return err
	}
	if h.RecoverCluster == nil {
		return nil
	}
	defer r.snaps.recorded()
	if err := raft.RecoverCluster(conf, r.fsm, logs, stable, r.snaps, r.trans, members); err != nil {
		return fmt.Errorf("recover cluster: %w", err)
	}
	return nil
}

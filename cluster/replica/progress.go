package replica

// Progress holds a replica's term and its positions in the log.
type Progress struct {
	Term    uint64
	Last    uint64 // newest entry in the log
	Commit  uint64 // newest entry known to be committed
	Applied uint64 // all entries up to here have had their effect
}

// Progress returns this replica's progress. Entries that never reach the machine (no-ops, barriers) count
// as applied once all earlier entries are. So in an idle group, Applied reaches the leader's Commit.
func (r *Replica) Progress() Progress {
	p := Progress{Term: r.Term(), Last: r.raft.LastIndex(), Applied: r.applied()}
	p.Commit = max(r.raft.CommitIndex(), p.Applied) // raft does not count an installed snapshot as committed
	return p
}

// CaughtUp reports whether a replica with progress p is in the leader's term, and has applied all but
// at most lag of the entries that the leader had committed. Get the leader's progress first. Choose lag
// so that the missing entries fit into one round of replication.
func (p Progress) CaughtUp(leader Progress, lag uint64) bool {
	return p.Term == leader.Term && p.Applied+lag >= leader.Commit
}

// applied returns the index up to which all entries have taken effect. raft's own AppliedIndex also
// counts entries that are only queued for the machine.
func (r *Replica) applied() uint64 {
	queued := r.raft.AppliedIndex()
	done := r.fsm.lastApplied()
	if done >= queued {
		return done
	}
	if next := r.log.nextForMachine(done, queued); next > 0 {
		return next - 1
	}
	return queued
}

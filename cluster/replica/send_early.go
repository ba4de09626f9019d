package replica

import "github.com/hashicorp/raft"

// EntryRange identifies the entries of a leader's request.
type EntryRange struct {
	Term        uint64 // of the leader
	First, Last uint64
}

func rangeOf(req *raft.AppendEntriesRequest) EntryRange {
	return EntryRange{Term: req.Term, First: req.PrevLogEntry + 1, Last: req.PrevLogEntry + uint64(len(req.Entries))}
}

// earlyRequest is a request that a leader has sent while it was storing the entries. DESIGN.md explains why that is safe.
type earlyRequest struct {
	entries EntryRange
	done    chan struct{} // closed once resp and err are set
	resp    raft.AppendEntriesResponse
	err     error
}

// sendEarly sends entries that the leader is about to store to the voters that have all earlier ones. It does not wait.
// Only raft's main loop may call it.
func (r *Replica) sendEarly(logs []*raft.Log) {
	entries := make([]*raft.Log, len(logs))
	for i, log := range logs {
		entries[i] = new(*log) // the machine writes to raft's own, perhaps before a slow follower has been sent it
	}
	commit := r.gaps.raft.Load().CommitIndex()
	_, members := r.members.latest()
	for _, m := range members {
		if m.Voter {
			r.trans.sendEarly(raft.ServerID(m.ID), entries, commit)
		}
	}
}

// sendEarly sends entries to a follower if its latest answer in their term was for the entry before them.
func (t *transport) sendEarly(id raft.ServerID, entries []*raft.Log, commit uint64) {
	n := &t.notices
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[id]
	if n.closed || f == nil || f.notice.Term != entries[0].Term || f.notice.PrevLogEntry+1 != entries[0].Index {
		return
	}
	at := f.at
	req := f.notice
	req.Entries = entries
	req.LeaderCommitIndex = commit
	early := &earlyRequest{entries: rangeOf(&req), done: make(chan struct{})}
	f.early = early
	n.sending.Go(func() { // ends with the answer or the connection; close waits for it
		defer close(early.done)
		early.err = t.send(id, at, &req, &early.resp)
	})
}

// takeEarly returns the early request that had the same entries as req, or nil. It returns each only once, so that
// raft's next attempt after a failure reaches the follower.
func (t *transport) takeEarly(id raft.ServerID, req *raft.AppendEntriesRequest) *earlyRequest {
	if len(req.Entries) == 0 {
		return nil
	}
	n := &t.notices
	n.mu.Lock()
	defer n.mu.Unlock()
	f := n.followers[id]
	if f == nil || f.early == nil || !t.steps.SameEntries(f.early.entries, rangeOf(req)) {
		return nil
	}
	early := f.early
	f.early = nil
	return early
}

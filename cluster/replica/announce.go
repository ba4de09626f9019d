package replica

import (
	"sync"

	"github.com/hashicorp/raft"
)

// Announce sends the latest commit index to the followers, without waiting for an answer. raft would
// send it only with the next entry or after a commit timeout. Unlike [Replica.ProposeNoop], Announce adds no
// entry and so costs no fsync. A follower that lacks the committed entry is told once it has stored it.
func (r *Replica) Announce() {
	commit := r.raft.CommitIndex() // before Lead: read later, it could belong to a newer leader's log
	if term, leads := r.Lead(); leads {
		r.trans.announce(term, commit)
	}
}

// notices is the state that a leader's transport needs to announce commits, and to send entries early.
//
// A notice is the request that raft itself sends after a commit timeout. It has no entries, the log
// position that the follower has acknowledged in this term, and a commit index. That index is never
// above the position, so a notice commits only entries that the follower has checked. A notice is
// therefore safe however late it arrives. If it is lost, raft's own request follows.
type notices struct {
	sending sync.WaitGroup

	mu        sync.Mutex
	term      uint64 // the term to which commit and followers belong
	commit    uint64 // the commit index to announce
	followers map[raft.ServerID]*follower
	closed    bool
}

type follower struct {
	at     raft.ServerAddress
	notice raft.AppendEntriesRequest // the notice with the highest commit index sent to this follower
	busy   bool                      // a notice is in flight
	early  *earlyRequest             // the latest, until raft takes its answer
}

// advanceTerm resets the state if term is new. It reports whether term is the newest one seen.
func (n *notices) advanceTerm(term uint64) bool {
	if term > n.term {
		n.term, n.commit, n.followers = term, 0, make(map[raft.ServerID]*follower)
	}
	return term == n.term
}

// close stops further notices and waits for those in flight. Disconnect the streams first.
func (n *notices) close() {
	n.mu.Lock()
	n.closed = true
	n.mu.Unlock()
	n.sending.Wait()
}

func (t *transport) announce(term, commit uint64) {
	n := &t.notices
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.advanceTerm(term) {
		n.commit = max(n.commit, commit)
		for id, f := range n.followers {
			t.notify(id, f)
		}
	}
}

// noteAnswer records up to which entry a follower's log matches the leader's, and sends a notice if
// one is due.
func (t *transport) noteAnswer(id raft.ServerID, addr raft.ServerAddress,
	req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	n := &t.notices
	n.mu.Lock()
	defer n.mu.Unlock()
	if !resp.Success || len(req.Entries) == 0 || !n.advanceTerm(req.Term) {
		return
	}
	f := n.followers[id]
	if f == nil {
		f = new(follower)
		n.followers[id] = f
	}
	last := req.Entries[len(req.Entries)-1]
	if last.Index < f.notice.PrevLogEntry {
		return // an early request with later entries has overtaken this one
	}
	f.at, f.notice = addr, *req
	f.notice.Entries, f.notice.PrevLogEntry, f.notice.PrevLogTerm = nil, last.Index, last.Term
	t.notify(id, f)
}

// notify sends a follower a notice if one is due. The caller holds notices.mu.
func (t *transport) notify(id raft.ServerID, f *follower) {
	n := &t.notices
	due := f.notice.Term == n.term && f.notice.LeaderCommitIndex < n.commit && n.commit <= f.notice.PrevLogEntry
	if !due || f.busy || n.closed {
		return
	}
	f.notice.LeaderCommitIndex, f.busy = n.commit, true
	at, notice := f.at, f.notice
	n.sending.Go(func() { // ends with the answer or the connection; close waits for it
		t.send(id, at, &notice, new(raft.AppendEntriesResponse)) // if this fails, raft's own request follows
		n.mu.Lock()
		defer n.mu.Unlock()
		f.busy = false
		t.notify(id, f)
	})
}

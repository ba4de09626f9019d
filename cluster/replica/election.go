package replica

import (
	"time"

	"github.com/hashicorp/raft"
)

// syncsPerVote covers the four fsyncs with which a replica stores its term and its vote, and one that is under way.
const syncsPerVote = 5

// setElectionTimeout sets raft's election timeout for a leader or a follower.
func (r *Replica) setElectionTimeout(leads bool) {
	timeout := electionTimeout
	if leads {
		timeout = leaderElectionTimeout
	}
	r.reload(func(c *raft.ReloadableConfig) {
		c.ElectionTimeout = timeout
		c.HeartbeatTimeout = electionTimeout // see restartElectionTimer
	})
}

// extendElectionTimeout is called when a replica requests votes. For a candidate with a store, it raises the timeout
// of the later rounds of this election, in case that a disk is slower than is known.
func (r *Replica) extendElectionTimeout() {
	if on := r.gaps.raft.Load(); r.cfg.Store != nil && on != nil && on.State() == raft.Candidate {
		r.reload(func(c *raft.ReloadableConfig) { c.ElectionTimeout = max(c.ElectionTimeout, diskElectionTimeout) })
	}
}

// allowForDisks is called before a round of an election in which voter takes part. If the disks of the two replicas
// are slow, it gives that round the time that they need.
func (r *Replica) allowForDisks(voter raft.ServerID) {
	node := r.gaps.raft.Load()
	if r.cfg.Store == nil || node == nil {
		return
	}
	needed := r.voteTime(string(voter))
	if needed < electionTimeout/2 || node.State() == raft.Leader {
		return
	}
	r.reload(func(c *raft.ReloadableConfig) { c.ElectionTimeout = max(c.ElectionTimeout, electionTimeout+needed) })
	r.restartElectionTimer()
}

// shortenElectionTimeout is called once a second, and takes back a longer timeout as far as it is no longer needed. That is all of it
// once the replica follows a leader. Until then, the timeout follows the disks down, even in the middle of a round.
func (r *Replica) shortenElectionTimeout() {
	current := r.raft.ReloadableConfig().ElectionTimeout
	if current == electionTimeout || r.raft.State() == raft.Leader {
		return
	}
	if _, hasLeader := r.Leader(); hasLeader {
		r.setElectionTimeout(false)
		return
	}
	if current <= diskElectionTimeout {
		return
	}
	needed := max(diskElectionTimeout, electionTimeout+r.longestVoteTime())
	if needed < current {
		r.reload(func(c *raft.ReloadableConfig) { c.ElectionTimeout = min(c.ElectionTimeout, needed) })
		r.restartElectionTimer()
	}
}

// restartElectionTimer makes a candidate begin its wait anew, if its election timeout has changed. raft looks at that timeout again
// only when the heartbeat timeout shrinks (api.go, v1.8.0).
func (r *Replica) restartElectionTimer() {
	r.reload(func(c *raft.ReloadableConfig) {
		// The election may have ended meanwhile. Its timeout is then the usual one, which a heartbeat's must not exceed.
		c.HeartbeatTimeout = min(electionTimeout+time.Nanosecond, c.ElectionTimeout)
	})
	r.reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout = electionTimeout })
}

// voteTime returns how long the disks now need until this replica has the vote of another.
func (r *Replica) voteTime(voter string) time.Duration {
	return syncsPerVote * (r.syncTime(r.cfg.Identity.ID) + r.syncTime(voter))
}

// longestVoteTime returns the voteTime of the slowest other voter.
func (r *Replica) longestVoteTime() (longest time.Duration) {
	_, members := r.members.latest()
	for _, m := range members {
		if m.Voter && m.ID != r.cfg.Identity.ID {
			longest = max(longest, r.voteTime(m.ID))
		}
	}
	return longest
}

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
		c.HeartbeatTimeout = electionTimeout // see allowForDisks
	})
}

// extendElectionTimeout is called when a replica requests votes. For a candidate with a store, it raises the timeout
// of the later rounds of this election, in case that a disk is slower than is known.
func (r *Replica) extendElectionTimeout() {
	if on := r.gaps.raft.Load(); r.cfg.Store != nil && on != nil && on.State() == raft.Candidate {
		r.reload(func(c *raft.ReloadableConfig) { c.ElectionTimeout = max(c.ElectionTimeout, diskElectionTimeout) })
	}
}

// resetElectionTimeout takes back the longer timeout of a candidate that now follows another replica.
func (r *Replica) resetElectionTimeout() {
	_, hasLeader := r.Leader()
	follows := hasLeader && r.raft.State() == raft.Follower
	if follows && r.raft.ReloadableConfig().ElectionTimeout != electionTimeout {
		r.setElectionTimeout(false)
	}
}

// allowForDisks is called before a round of an election in which voter takes part. If the disks of the two replicas
// are slow, it gives that round the time that they need. The next round would need as long again.
func (r *Replica) allowForDisks(voter raft.ServerID) {
	node := r.gaps.raft.Load()
	if r.cfg.Store == nil || node == nil {
		return
	}
	needed := syncsPerVote * (r.cfg.SyncTime(r.cfg.Identity.ID) + r.cfg.SyncTime(string(voter)))
	if needed < electionTimeout/2 || node.State() == raft.Leader {
		return
	}
	// A candidate reads its election timeout again only when the heartbeat timeout shrinks (api.go, v1.8.0).
	r.reload(func(c *raft.ReloadableConfig) {
		c.ElectionTimeout = max(c.ElectionTimeout, electionTimeout+needed)
		c.HeartbeatTimeout = electionTimeout + time.Nanosecond
	})
	r.reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout = electionTimeout })
}

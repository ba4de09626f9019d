package cluster

import (
	"slices"
)

// Status is what an operator sees of the groups from this node.
type Status struct {
	// Ready: this node's replicas vote where they should, and every group has
	// a leader in sight.
	Ready     bool
	Node      string
	Life      string
	Directory GroupStatus
	// View is the lease of the directory's view here, and how many nodes hold one
	// that the replica of the directory here granted.
	View     LeaseStatus
	Shards   []ShardStatus // none before Start has returned
	Erasures int           // rows of the directory's ledger, in the replica here
	// ClockSkew: no majority of clocks agrees in a shard led here, or the only
	// one was set, so that nothing expires there.
	ClockSkew bool
	// DiskFull: the disk of this node's replica of the directory has so little
	// room left that, leading, it refuses all but what must not wait.
	DiskFull bool
}

// ShardStatus is one shard's.
type ShardStatus struct {
	GroupStatus
	QueueBytes int // commands that wait here
	Lease      LeaseStatus
	Subjects   int // living
	Erased     int // marks of erased subjects
	Records    int // subject records, marks and field records
}

// Status returns where every group stands.
func (c *Cluster) Status() Status {
	s := Status{Node: c.cfg.Node, Life: c.life, ClockSkew: c.skewed.Load(), View: c.viewStatus()}
	var ready bool
	led := c.Leaders()
	if m := c.dir.member.Load(); m != nil {
		s.Erasures = m.dirState.ErasureCount()
		s.DiskFull = m.replica.Full()
	}
	s.Directory, ready = c.groupStatus(c.dir, led)
	shards := c.ready.Load()
	if shards == nil {
		return s
	}
	s.Ready = ready
	for _, shard := range *shards {
		status := ShardStatus{QueueBytes: c.queued(shard), Lease: c.leaseStatus(shard)}
		status.GroupStatus, ready = c.groupStatus(shard.group, led)
		status.Subjects, status.Erased, status.Records = c.count(shard)
		s.Ready = s.Ready && ready
		s.Shards = append(s.Shards, status)
	}
	return s
}

// Answers reports whether any shard can answer through this node.
func (c *Cluster) Answers() bool {
	shards := c.ready.Load()
	return shards != nil && slices.ContainsFunc(*shards, func(s *shard) bool {
		if _, led := s.leader(); led || c.leaseStatus(s).Valid > 0 {
			return true
		}
		status, _ := c.groupStatus(s.group, nil)
		return status.Majority
	})
}

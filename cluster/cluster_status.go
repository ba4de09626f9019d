package cluster

import (
	"slices"
)

// Status is the state of all groups, as this node sees it.
type Status struct {
	// Ready means that this node's replicas vote where they should, and that every group has a
	// known leader.
	Ready       bool
	Node        string
	Incarnation string
	Directory   GroupStatus
	// View describes this node's view lease, and the view leases that it has granted.
	View     LeaseStatus
	Shards   []ShardStatus // empty until Start has returned
	Erasures int           // rows of the ledger in the local directory replica
	// ClockSkew means that nothing expires in a shard that this node leads, because no majority
	// of its voters' clocks agrees, or the only clock has jumped.
	ClockSkew bool
	// DiskFull means that the disk of the local directory replica is nearly full. As the
	// directory's leader, the node then accepts only urgent changes.
	DiskFull bool
}

// ShardStatus is the state of one shard on this node.
type ShardStatus struct {
	GroupStatus
	QueueBytes int // size of the commands queued on this node
	Lease      LeaseStatus
	Subjects   int // without erased ones
	Erased     int // marks of erased subjects
	Records    int // subject records, marks and field records
}

// Status returns the state of every group.
func (c *Cluster) Status() Status {
	s := Status{Node: c.cfg.Node, Incarnation: c.life, ClockSkew: c.skewed.Load(), View: c.viewStatus()}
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

package cluster

import (
	"errors"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// Deposits leave a reserve of record memory free, so that erasures always succeed and accepted
// writes can be stored. A record of a new size takes a new block of memory in its shard, and fills
// only a part of it.
const (
	memoryReserve = 10      // the reserve is at least a tenth of the limit
	shardSlack    = 2 << 20 // per shard: one block for each size of record
)

// reserve returns how much record memory deposits must leave free. If limit is too small for the
// slack of all shards, the reserve is half of it.
func (tr *tracker) reserve(limit int64) int64 {
	return max(limit/memoryReserve, min(limit/2, int64(len(tr.Directory().Shards))*shardSlack))
}

// memoryOf returns the record memory that deposits may still use on another node, and that node's
// total. Both are 0 if unknown.
func (tr *tracker) memoryOf(node string) (left, limit int64) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if v := tr.nodes[node]; v != nil && v.limit > 0 {
		return max(v.free-tr.reserve(v.limit), 0), v.limit
	}
	return 0, 0
}

// usage is this node's record memory at one moment.
type usage struct {
	granted int64 // see tracker.granted
	free    int64
}

func (tr *tracker) usage() usage {
	free, _ := tr.cfg.RecordMemory()
	return usage{granted: tr.granted.Load(), free: free}
}

// growthSince returns how much the writes that this node led can have added to another node since
// earlier. That is at most the memory claimed, and at most this node's own growth: an update claims
// its whole size, but usually adds nothing.
func (u usage) growthSince(earlier usage) int64 {
	return min(u.granted-earlier.granted, max(earlier.free-u.free, 0))
}

// fullVoter returns another node whose reserve the writes to s would touch, or "". now counts
// the queued writes as used. The reserve absorbs what other leaders granted since that node
// last answered.
//
// Only voters that answer and serve count. The others apply nothing, and must not stop the
// majority.
func (tr *tracker) fullVoter(s *shard, now usage, reserve func(limit int64) int64) string {
	info, _ := tr.Directory().Group(s.id)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range info.Replicas {
		r := &info.Replicas[i]
		v := tr.nodes[r.Node]
		if v == nil || v.limit == 0 || r.State != directory.Voter || v.stopped[s.id] || tr.tickCount.Load()-v.lastHeard > aliveTicks {
			continue
		}
		if v.free-now.growthSince(v.usageAtPoll) < reserve(v.limit) {
			return r.Node
		}
	}
	return ""
}

// disksFull reports whether the voters of s that have free disk space are no majority. The remaining
// space is then kept for erasures. One full disk blocks no deposit, and that node soon leads nothing.
func (tr *tracker) disksFull(s *shard) bool {
	m := s.member.Load()
	if m == nil || m.store == nil {
		return false
	}
	own := m.replica.Full() || tr.diskNearlyFull()
	info, _ := tr.Directory().Group(s.id)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	voters, withSpace := 0, 0
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.State != directory.Voter {
			continue
		}
		voters++
		if r.Node == tr.cfg.Node {
			if !own {
				withSpace++
			}
		} else if v := tr.nodes[r.Node]; v == nil || !v.diskFull {
			withSpace++
		}
	}
	return voters > 0 && withSpace <= voters/2
}

// memoryRefusal is the last write that this node refused with [cloakroom.ErrMemoryFull].
type memoryRefusal struct {
	tick int64
	err  error
}

// refusalTicks is how long a node reports such a refusal.
const refusalTicks = 10

// noteRefusal remembers err if it refuses a write for lack of memory.
func (tr *tracker) noteRefusal(err error) {
	if errors.Is(err, cloakroom.ErrMemoryFull) {
		tr.refusal.Store(&memoryRefusal{tick: tr.tickCount.Load(), err: err})
	}
}

// MemoryRefusal returns the error with which this node has refused a write for lack of memory
// in the last ten seconds, or nil.
func (tr *tracker) MemoryRefusal() error {
	if r := tr.refusal.Load(); r != nil && tr.tickCount.Load()-r.tick <= refusalTicks {
		return r.err
	}
	return nil
}

package cluster

import (
	"errors"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// Deposits leave a part of record memory alone, so that erasures always find
// room, and so that what was let in can be stored: records of another size
// than before take a piece of memory of their own in each shard, of which they
// fill only a part.
const (
	memoryReserve = 10      // one byte in so many, at least
	shardSlack    = 2 << 20 // for each shard: one such piece for each size of record
)

// reserve returns how much of record memory deposits leave alone. A memory too
// small for the slack of all shards keeps half of it.
func (p *pulse) reserve(limit int64) int64 {
	return max(limit/memoryReserve, min(limit/2, int64(len(p.Directory().Shards))*shardSlack))
}

// memoryOf returns how much record memory deposits may still take on another node, and
// how much it has; zeros if that is not known.
func (p *pulse) memoryOf(node string) (left, limit int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if v := p.nodes[node]; v != nil && v.limit > 0 {
		return max(v.free-p.reserve(v.limit), 0), v.limit
	}
	return 0, 0
}

// usage is this node's record memory at one moment.
type usage struct {
	granted int64 // see pulse
	free    int64
}

func (p *pulse) usage() usage {
	free, _ := p.cfg.RecordMemory()
	return usage{granted: p.granted.Load(), free: free}
}

// growthSince returns how much the writes led here can have added to another node since an
// earlier moment. That is at most what was granted, and at most what this node has grown by
// itself: an update is granted its whole size, and mostly adds nothing.
func (u usage) growthSince(earlier usage) int64 {
	return min(u.granted-earlier.granted, max(earlier.free-u.free, 0))
}

// fullVoter returns another node whose reserve the writes to s would touch, or "". now counts
// the queued writes as used. The reserve absorbs what other leaders granted since that node
// last answered.
//
// Only voters that answer and serve count. The others apply nothing, and must not stop the
// majority.
func (p *pulse) fullVoter(s *shard, now usage, reserve func(limit int64) int64) string {
	info, _ := p.Directory().Group(s.id)
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range info.Replicas {
		r := &info.Replicas[i]
		v := p.nodes[r.Node]
		if v == nil || v.limit == 0 || r.State != directory.Voter || v.stopped[s.id] || p.ticked.Load()-v.tick > alive {
			continue
		}
		if v.free-now.growthSince(v.asked) < reserve(v.limit) {
			return r.Node
		}
	}
	return ""
}

// noRoom reports whether so many disks are nearly full that the rest of a shard's nodes
// is no majority: what room is left is for erasures. One node without room costs nobody
// a deposit, and soon leads nothing.
func (p *pulse) noRoom(s *shard) bool {
	m := s.member.Load()
	if m == nil || m.store == nil {
		return false
	}
	own := m.replica.Full() || p.crowded()
	info, _ := p.Directory().Group(s.id)
	p.mu.Lock()
	defer p.mu.Unlock()
	voters, roomy := 0, 0
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.State != directory.Voter {
			continue
		}
		voters++
		if r.Node == p.cfg.Node {
			if !own {
				roomy++
			}
		} else if v := p.nodes[r.Node]; v == nil || !v.crowded {
			roomy++
		}
	}
	return voters > 0 && roomy <= voters/2
}

// memoryRefusal is the last write that this node refused with [cloakroom.ErrMemoryFull].
type memoryRefusal struct {
	tick int64
	err  error
}

// refusalTicks is how long a node reports such a refusal.
const refusalTicks = 10

// noteRefusal remembers err if it refuses a write for lack of memory.
func (p *pulse) noteRefusal(err error) {
	if errors.Is(err, cloakroom.ErrMemoryFull) {
		p.refusal.Store(&memoryRefusal{tick: p.ticked.Load(), err: err})
	}
}

// MemoryRefusal returns the error with which this node has refused a write for lack of memory
// in the last ten seconds, or nil.
func (p *pulse) MemoryRefusal() error {
	if r := p.refusal.Load(); r != nil && p.ticked.Load()-r.tick <= refusalTicks {
		return r.err
	}
	return nil
}

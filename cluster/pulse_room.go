package cluster

import (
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

// fuller reports whether another node that holds a replica of s would touch
// its reserve, once all that was granted here since it was last asked has
// reached it. What other leaders granted meanwhile is the reserve's to bear:
// every node is asked once a second.
func (p *pulse) fuller(s *shard, granted int64) bool {
	info, _ := p.Directory().Group(s.id)
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range info.Replicas {
		r := &info.Replicas[i]
		v := p.nodes[r.Node]
		if v == nil || v.life != r.Life || v.limit == 0 {
			continue
		}
		if v.free-(granted-v.granted) < p.reserve(v.limit) {
			return true
		}
	}
	return false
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

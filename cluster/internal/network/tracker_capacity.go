package network

import (
	"errors"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/placement"
)

// Reserve returns how much record memory deposits must leave free.
func (tr *Tracker) Reserve(limit int64) int64 {
	return placement.Reserve(limit, len(tr.local.Directory().Shards))
}

// MemoryOf returns the record memory that deposits may still use on another node, and that node's
// total. Both are 0 if unknown.
func (tr *Tracker) MemoryOf(node string) (left, limit int64) {
	free, limit := tr.reportedMemory(node)
	return max(free-tr.Reserve(limit), 0), limit
}

// reportedMemory returns the free and the total record memory that a node has last reported.
func (tr *Tracker) reportedMemory(node string) (free, limit int64) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if v := tr.nodes[node]; v != nil {
		return v.free, v.limit
	}
	return 0, 0
}

// Usage is this node's record memory at one moment.
type Usage struct {
	Granted int64 // see Tracker.Granted
	Free    int64
}

func (tr *Tracker) Usage() Usage {
	free, _ := tr.local.Config.RecordMemory()
	return Usage{Granted: tr.Granted.Load(), Free: free}
}

// growthSince estimates how much record memory the writes that this node led have used on another node since earlier. It is the
// smaller of the memory reserved for them and this node's own growth, because an update reserves its whole size but usually adds
// nothing.
func (u Usage) growthSince(earlier Usage) int64 {
	return min(u.Granted-earlier.Granted, max(earlier.Free-u.Free, 0))
}

// FullVoter returns another node whose free record memory the writes to s would push below its reserve, or "". now is this node's
// usage, with the queued writes counted as used. Writes that other leaders accepted since that node last answered are not known
// here, and must fit into the reserve.
//
// Only voters that answer and serve count. The others apply nothing, and must not stop the
// majority.
func (tr *Tracker) FullVoter(s *groups.Shard, now Usage, reserve func(limit int64) int64) string {
	info, _ := tr.local.Directory().Group(s.ID)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	for i := range info.Replicas {
		r := &info.Replicas[i]
		v := tr.nodes[r.Node]
		if v == nil || v.limit == 0 || r.State != directory.Voter || v.stopped[s.ID] || tr.local.Ticks()-v.lastHeard > aliveTicks {
			continue
		}
		if v.free-now.growthSince(v.usageAtPoll) < reserve(v.limit) {
			return r.Node
		}
	}
	return ""
}

// DisksFull reports whether the voters of s that have free disk space are no majority. The remaining
// space is then kept for erasures. One full disk blocks no deposit, and that node soon leads nothing.
func (tr *Tracker) DisksFull(s *groups.Shard) bool {
	m := s.Member()
	if m == nil || m.Store == nil {
		return false
	}
	own := m.Replica.Full() || tr.groups.DiskNearlyFull()
	info, _ := tr.local.Directory().Group(s.ID)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	voters, withSpace := 0, 0
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.State != directory.Voter {
			continue
		}
		voters++
		if r.Node == tr.local.Name {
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

// RefusalTicks is how long a node reports such a refusal.
const RefusalTicks = 10

// NoteRefusal remembers err if it refuses a write for lack of memory.
func (tr *Tracker) NoteRefusal(err error) {
	if errors.Is(err, cloakroom.ErrMemoryFull) {
		tr.refusal.Store(&memoryRefusal{tick: tr.local.Ticks(), err: err})
	}
}

// MemoryRefusal returns the error that NoteRefusal recorded within RefusalTicks, or nil.
func (tr *Tracker) MemoryRefusal() error {
	if r := tr.refusal.Load(); r != nil && tr.local.Ticks()-r.tick <= RefusalTicks {
		return r.err
	}
	return nil
}

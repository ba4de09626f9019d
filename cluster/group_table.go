package cluster

import (
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/confirm"
	"cloakroom/cluster/directory"
)

// groups is the table of Raft groups, in which the components find this node's replicas.
type groups struct {
	*local
	dir    *group                   // of the directory
	shards atomic.Pointer[[]*shard] // nil before Start
	ready  atomic.Pointer[[]*shard] // the same; nil before Start has returned
	// membersMu is read-locked while a replica's state is read, and write-locked while a member is
	// removed from its group.
	membersMu sync.RWMutex
}

// group returns a group by its number, nil if it is not known here yet.
func (gs *groups) group(id directory.GroupID) *group {
	shard, ok := id.Shard()
	if !ok {
		return gs.dir
	}
	shards := gs.shards.Load()
	if shards == nil || int(shard) >= len(*shards) {
		return nil
	}
	return (*shards)[shard].group
}

// shard returns the shard with that ID. It fails until Start has returned.
func (gs *groups) shard(id cloakroom.ShardID) (*shard, error) {
	shards := gs.ready.Load()
	if shards == nil {
		return nil, cloakroom.ErrStarting
	}
	if int(id) >= len(*shards) {
		return nil, fmt.Errorf("no shard %d: %w", id, cloakroom.ErrMalformed)
	}
	return (*shards)[id], nil
}

// shardOf returns the shard that another node's request names by group and generation.
func (gs *groups) shardOf(g directory.GroupID, generation uint32) (*shard, error) {
	id, ok := g.Shard()
	if !ok {
		return nil, cloakroom.ErrMalformed
	}
	shards := gs.shards.Load()
	switch {
	case shards == nil:
		return nil, cloakroom.ErrStarting
	case int(id) >= len(*shards):
		return nil, fmt.Errorf("no %s: %w", g, cloakroom.ErrMalformed)
	case (*shards)[id].generation.Load() != generation:
		return nil, fmt.Errorf("%s is of another generation: %w", g, cloakroom.ErrUnavailable)
	}
	return (*shards)[id], nil
}

// dirState returns the state of the local directory replica, or an empty one if there is none.
func (gs *groups) dirState() *directory.Machine {
	if m := gs.dir.member.Load(); m != nil {
		return m.dirState
	}
	return directory.New()
}

// setMember makes m the group's local replica.
func (gs *groups) setMember(g *group, m *member) {
	g.member.Store(m)
	g.logLost.Store(false)
	g.changed.Ring()
}

// stopMember removes the local replica from its group, waits for its readers, stops it, and
// frees its resources.
func (gs *groups) stopMember(g *group) {
	gs.membersMu.Lock()
	m := g.member.Swap(nil)
	gs.membersMu.Unlock()
	if m == nil {
		return
	}
	g.changed.Ring()
	err := m.replica.Close()
	if other := m.release(); err == nil {
		err = other
	}
	if err != nil {
		gs.cfg.Logger.Warn("replica did not close", "group", g.id.String(), "error", err)
	}
}

// Leads reports whether this node leads the shard. The leader does the shard's background work,
// such as wiping expired values.
func (gs *groups) Leads(id cloakroom.ShardID) bool {
	s, err := gs.shard(id)
	if err != nil {
		return false
	}
	m, _ := s.lead()
	return m != nil
}

// Generation returns a shard's generation, or 0 if the shard is not known.
func (gs *groups) Generation(id cloakroom.ShardID) uint32 {
	s, err := gs.shard(id)
	if err != nil {
		return 0
	}
	return s.generation.Load()
}

// ledGroups appends the groups that this node leads, and their terms.
func (gs *groups) ledGroups(dst []confirm.Want) []confirm.Want {
	for g := range gs.Directory().Groups() {
		if group := gs.group(g); group != nil {
			if m, term := group.lead(); m != nil {
				dst = append(dst, confirm.Want{Group: uint32(g), Term: term})
			}
		}
	}
	return dst
}

// ledGroupIDs lists the groups that this node leads, in ascending order.
func (gs *groups) ledGroupIDs() (groups []uint32) {
	for _, want := range gs.ledGroups(nil) {
		groups = append(groups, want.Group)
	}
	return groups
}

// diskNearlyFull reports whether this node's disk is nearly full.
func (gs *groups) diskNearlyFull() bool {
	m := gs.dir.member.Load()
	return m != nil && m.replica.Full()
}

// count returns the numbers of subjects, erasure marks and records in the local replica of s.
func (gs *groups) count(s *shard) (subjects, erased, records int) {
	gs.membersMu.RLock()
	defer gs.membersMu.RUnlock()
	if m := s.member.Load(); m != nil {
		if counting, ok := m.machine.(interface{ Count() (int, int, int) }); ok {
			return counting.Count()
		}
	}
	return 0, 0, 0
}

// logFailure logs a failed reconcile step, which the next tick retries. Only the goroutine that
// reconciles g may call it.
func (gs *groups) logFailure(g *group, what string, err error) {
	gs.cfg.Logger.Log(gs.ctx, g.failureLog.level(what, err, gs.tickCount.Load()), what, "group", g.id.String(), "error", err)
}

// sealDirectory encrypts a command for the directory's log, and openDirectory decrypts one.
func (gs *groups) sealDirectory(dst, data []byte) ([]byte, error) {
	if gs.cfg.SealDirectory == nil {
		return append(dst, data...), nil
	}
	return gs.cfg.SealDirectory(dst, uint32(directory.DirectoryGroup), gs.dir.generation.Load(), data)
}

func (gs *groups) openDirectory(dst, sealed []byte) ([]byte, error) {
	if gs.cfg.OpenDirectory == nil {
		return append(dst, sealed...), nil
	}
	return gs.cfg.OpenDirectory(dst, uint32(directory.DirectoryGroup), gs.dir.generation.Load(), sealed)
}

package cluster

import (
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/confirm"
	"cloakroom/cluster/directory"
)

// groups is the table of the Raft groups, in which the parts find this node's replicas.
type groups struct {
	*local
	dir    *group                   // of the directory
	shards atomic.Pointer[[]*shard] // nil before Start
	ready  atomic.Pointer[[]*shard] // the same; nil before Start has returned
	// reading is held for reading while a replica's state is read, and for writing
	// while a member is taken out of its group.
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

// shard returns the group of a shard, if it answers.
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

// shardOf returns the shard of a group of that generation.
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

// ledger returns the state of this node's replica of the directory, an empty one if it has none.
func (gs *groups) dirState() *directory.Machine {
	if m := gs.dir.member.Load(); m != nil {
		return m.dirState
	}
	return directory.New()
}

// seat makes m the group's member.
func (gs *groups) setMember(g *group, m *member) {
	g.member.Store(m)
	g.logLost.Store(false)
	g.changed.Ring()
}

// retire takes the member out of its group, waits for its readers, stops it
// and gives back what it held.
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

// Leads reports whether a replica of this node leads the shard, so that
// background work on it (wiping what expired) is this node's to do.
func (gs *groups) Leads(id cloakroom.ShardID) bool {
	s, err := gs.shard(id)
	if err != nil {
		return false
	}
	m, _ := s.lead()
	return m != nil
}

// Generation returns that of a shard's group, 0 if the shard is not known.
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

// leads lists the groups that this node leads, ascending.
func (gs *groups) ledGroupIDs() (groups []uint32) {
	for _, want := range gs.ledGroups(nil) {
		groups = append(groups, want.Group)
	}
	return groups
}

// crowded reports whether the disk of this node is nearly full.
func (gs *groups) diskNearlyFull() bool {
	m := gs.dir.member.Load()
	return m != nil && m.replica.Full()
}

// count returns what the local replica of a shard holds.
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

// trouble logs why a step was not taken; the next tick tries again. Only the
// goroutine that tends g calls it.
func (gs *groups) logFailure(g *group, what string, err error) {
	gs.cfg.Logger.Log(gs.ctx, g.failureLog.level(what, err, gs.tickCount.Load()), what, "group", g.id.String(), "error", err)
}

// sealDirectory and openDirectory stand between commands of the directory and
// its log.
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

// Package groups is the table in which the components find this node's Raft groups. A [Group] exists
// for the directory and for every shard. Its [Member] is the replica that runs on this node, if there
// is one.
//
// A member can be replaced at any time. A caller that reads its state machine must hold
// [Table.MembersMu] for reading, from before it calls [Group.Member] until it has finished. The types
// are safe for concurrent use.
package groups

import (
	"fmt"
	"sync"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/notify"
)

// Table is the table of Raft groups, in which the components find this node's replicas.
type Table struct {
	local  *local.Node
	Dir    *Group                   // the directory's group
	Shards atomic.Pointer[[]*Shard] // nil before Start
	Ready  atomic.Pointer[[]*Shard] // same as Shards, but nil until Start has returned
	Wrote  atomic.Bool              // a shard has stored a write since the last report to the directory
	Grown  notify.Notifier          // notified when a shard has stored a write
	disk   diskState

	// ReadReplicasReason says why this node adds no further read replica. It is empty if the node lacks none.
	ReadReplicasReason atomic.Pointer[string]

	// MembersMu is read-locked while a replica's state is read, and write-locked while a member is
	// removed from its group.
	MembersMu sync.RWMutex
}

// New returns a table with only the group of the directory.
func New(lo *local.Node) *Table {
	return &Table{local: lo, Dir: newGroup(directory.DirectoryGroup, lo.Config.Generation)}
}

// Group returns a group by its number, nil if it is not known here yet.
func (gs *Table) Group(id directory.GroupID) *Group {
	shard, ok := id.Shard()
	if !ok {
		return gs.Dir
	}
	shards := gs.Shards.Load()
	if shards == nil || int(shard) >= len(*shards) {
		return nil
	}
	return (*shards)[shard].Group
}

// Shard returns the shard with that ID. It fails until Start has returned.
func (gs *Table) Shard(id cloakroom.ShardID) (*Shard, error) {
	shards := gs.Ready.Load()
	if shards == nil {
		return nil, cloakroom.ErrStarting
	}
	if int(id) >= len(*shards) {
		return nil, fmt.Errorf("no shard %d: %w", id, cloakroom.ErrMalformed)
	}
	return (*shards)[id], nil
}

// ShardOf returns the shard that another node's request names by group and generation.
func (gs *Table) ShardOf(g directory.GroupID, generation uint32) (*Shard, error) {
	id, ok := g.Shard()
	if !ok {
		return nil, cloakroom.ErrMalformed
	}
	shards := gs.Shards.Load()
	switch {
	case shards == nil:
		return nil, cloakroom.ErrStarting
	case int(id) >= len(*shards):
		return nil, fmt.Errorf("no %s: %w", g, cloakroom.ErrMalformed)
	case (*shards)[id].Generation.Load() != generation:
		return nil, fmt.Errorf("%s is of another generation: %w", g, cloakroom.ErrUnavailable)
	}
	return (*shards)[id], nil
}

// DirState returns the state of the local directory replica, or an empty one if there is none.
func (gs *Table) DirState() *directory.Machine {
	if m := gs.Dir.Member(); m != nil {
		return m.DirState
	}
	return directory.New()
}

// SetMember makes m the group's local replica.
func (gs *Table) SetMember(g *Group, m *Member) {
	g.member.Store(m)
	g.LogLost.Store(false)
	g.changed.Notify()
}

// DetachMember removes the local replica from its group, waits for its readers, and returns it.
// The replica keeps running. The result is nil if there is none.
func (gs *Table) DetachMember(g *Group) *Member {
	gs.MembersMu.Lock()
	m := g.member.Swap(nil)
	gs.MembersMu.Unlock()
	if m != nil {
		g.changed.Notify()
	}
	return m
}

// StopMember detaches the local replica, stops it, and frees its resources.
func (gs *Table) StopMember(g *Group) {
	m := gs.DetachMember(g)
	if m == nil {
		return
	}
	err := m.Replica.Close()
	if other := m.Release(); err == nil {
		err = other
	}
	if err != nil {
		gs.local.Logger.Warn("replica did not close", "group", g.ID.String(), "error", err)
	}
}

// LedGroups appends the groups that this node leads, and their terms.
func (gs *Table) LedGroups(dst []confirm.Want) []confirm.Want {
	for g := range gs.local.Directory().Groups() {
		if group := gs.Group(g); group != nil {
			if m, term := group.Lead(); m != nil {
				dst = append(dst, confirm.Want{Group: uint32(g), Term: term})
			}
		}
	}
	return dst
}

// LedGroupIDs lists the groups that this node leads, in ascending order.
func (gs *Table) LedGroupIDs() (groups []uint32) {
	for _, want := range gs.LedGroups(nil) {
		groups = append(groups, want.Group)
	}
	return groups
}

// NoteWrite records that a shard has stored a write.
func (gs *Table) NoteWrite() {
	gs.Wrote.Store(true)
	gs.Grown.Notify()
}

// IsReadReplica reports whether m, which may be nil, is a read replica of g.
func (gs *Table) IsReadReplica(g *Group, m *Member) bool {
	return m != nil && gs.local.Directory().IsReadReplica(g.ID, m.Self.ID)
}

// DiskNearlyFull reports whether this node's disk is nearly full.
func (gs *Table) DiskNearlyFull() bool {
	m := gs.Dir.Member()
	return m != nil && m.Replica.Full()
}

// Count returns the numbers of subjects, tombstones and records in the local replica of s.
func (gs *Table) Count(s *Shard) (subjects, erased, records int) {
	gs.MembersMu.RLock()
	defer gs.MembersMu.RUnlock()
	if m := s.Member(); m != nil {
		if counting, ok := m.Machine.(interface{ Count() (int, int, int) }); ok {
			return counting.Count()
		}
	}
	return 0, 0, 0
}

// Size returns the local replica of s, or nil, with the record memory that it holds and the number of its subjects.
func (gs *Table) Size(s *Shard) (m *Member, bytes int64, subjects int) {
	gs.MembersMu.RLock()
	defer gs.MembersMu.RUnlock()
	if m = s.Member(); m != nil {
		if sized, ok := m.Machine.(interface{ Footprint() (int64, int) }); ok {
			bytes, subjects = sized.Footprint()
		}
	}
	return m, bytes, subjects
}

// LogFailure logs a failed reconcile step, which the next tick retries. Only the goroutine that
// reconciles g may call it.
func (gs *Table) LogFailure(g *Group, what string, err error) {
	gs.local.Logger.Log(gs.local.Ctx, g.failureLog.logLevel(what, err, gs.local.Ticks()), what, "group", g.ID.String(), "error", err)
}

// EncryptDirectory encrypts a command for the directory's log, and OpenDirectory decrypts one.
func (gs *Table) EncryptDirectory(dst, data []byte) ([]byte, error) {
	if gs.local.Config.SealDirectory == nil {
		return append(dst, data...), nil
	}
	return gs.local.Config.SealDirectory(dst, uint32(directory.DirectoryGroup), gs.Dir.Generation.Load(), data)
}

func (gs *Table) DecryptDirectory(dst, encrypted []byte) ([]byte, error) {
	if gs.local.Config.OpenDirectory == nil {
		return append(dst, encrypted...), nil
	}
	return gs.local.Config.OpenDirectory(dst, uint32(directory.DirectoryGroup), gs.Dir.Generation.Load(), encrypted)
}

func (gs *Table) AllShards() []*Shard {
	if shards := gs.Shards.Load(); shards != nil {
		return *shards
	}
	return nil
}

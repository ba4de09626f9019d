package cluster

import (
	"context"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// cleanupPending reports whether a live node has yet to remove the files of a replica that left.
func (c *Cluster) cleanupPending(node string) bool {
	m := c.groups.Dir.Member()
	if m == nil || !c.net.Tracker.Alive(node) {
		return false
	}
	for id, h := range m.DirState.Holdings() {
		if _, _, listed := m.DirState.Load().Replica(id); !listed && h.Node == node && !h.Orphan {
			return true
		}
	}
	return false
}

// Keepers returns how many nodes have not yet confirmed that their files no longer hold this erased subject.
func (c *Cluster) Keepers(shard cloakroom.ShardID, subject cloakroom.RecordToken) (int, error) {
	m := c.groups.Dir.Member()
	if m == nil {
		return 0, cloakroom.ErrStarting
	}
	e, ok := m.DirState.Erased(shard, subject)
	if !ok {
		return 0, cloakroom.Because(cloakroom.ErrUnavailable, "the ledger does not hold this erasure yet: if that lasts, repeat the DELETE")
	}
	return len(m.DirState.Keepers(&e)), nil
}

// ErasedWithLinks reports whether the ledger has a subject's erasure from cluster level 1 or later, which it tells by the
// recorded version. The tombstones of such an erasure link all pseudonyms of the person.
func (c *Cluster) ErasedWithLinks(shard cloakroom.ShardID, subject cloakroom.RecordToken) bool {
	m := c.groups.Dir.Member()
	if m == nil {
		return false
	}
	e, _ := m.DirState.Erased(shard, subject)
	return e.Version != cloakroom.Version{}
}

// FieldErased is [directory.Machine.FieldErased] for this node's copy of the ledger.
func (c *Cluster) FieldErased(shard cloakroom.ShardID, subject cloakroom.RecordToken) (generation uint32, erased bool) {
	m := c.groups.Dir.Member()
	if m == nil {
		return 0, false
	}
	return m.DirState.FieldErased(shard, subject)
}

// FieldErasures is [directory.Machine.FieldErasures] for this node's copy of the ledger.
func (c *Cluster) FieldErasures(shard cloakroom.ShardID, subject cloakroom.RecordToken) map[cloakroom.FieldNumber]int64 {
	m := c.groups.Dir.Member()
	if m == nil {
		return nil
	}
	return m.DirState.FieldErasures(shard, subject)
}

// Unwiped returns the removed nodes whose disks may still hold files of shards, in order.
func (c *Cluster) Unwiped() (nodes []string) {
	m := c.groups.Dir.Member()
	if m == nil {
		return nil
	}
	for _, h := range m.DirState.Holdings() {
		if h.OnDisk && h.Orphan {
			nodes = append(nodes, h.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// Wiped records an operator's statement that the disk of a removed node has been wiped.
func (c *Cluster) Wiped(ctx context.Context, node string) error {
	if _, ok := c.Directory().Node(node); !ok && !slices.Contains(c.Unwiped(), node) {
		return cloakroom.ErrNoNode
	}
	if err := c.checkOldLogsGone(ctx, node); err != nil {
		return err
	}
	return c.orderIfMajority(ctx, "note that "+node+" is wiped", &directory.Command{NoteWiped: &directory.NoteWiped{Node: node}})
}

package cluster

import (
	"context"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/state"
	"cloakroom/internal/topology"
)

// StopEffect says what the stop of this node does to shards that are only in memory.
type StopEffect struct {
	Unsaved  []cloakroom.ShardID // this node has writes of these that the backup lacks
	LastCopy []cloakroom.ShardID // those of them that no staying node has
	HoldsAll bool                // this node has every shard, so no other has unsaved writes that it does not know

	TakesMajority bool // without the stopping nodes, a group has no majority, so no backup can be taken afterwards
	CanBackUp     bool // every group has a majority now
	LoaderRuns    bool // the node of [directory.Loader] answers
	OthersStay    bool // another node answers, and is not stopping
}

// StopEffect asks the other nodes whether they run. saved has the [directory.Backup.Indexes] of the backup that the next
// start would load. Call [Cluster.Leave] first: of two nodes that stop together, at least one then knows of the other.
func (c *Cluster) StopEffect(ctx context.Context, saved []uint64) (e StopEffect) {
	view := c.Directory()
	e.Unsaved, e.HoldsAll = c.unsavedShards(view, saved)
	if c.local.Alone() {
		return StopEffect{Unsaved: e.Unsaved, LastCopy: e.Unsaved, HoldsAll: true, TakesMajority: true, CanBackUp: true}
	}
	cluster := c.Topology()
	var asked sync.WaitGroup
	for _, n := range cluster.Nodes {
		if n.State == topology.Member && n.Name != c.local.Name {
			asked.Go(func() { n.Down = !c.net.Monitor.Ping(ctx, n.Name) }) // ends with the ping
		}
	}
	asked.Wait()
	stops := func(n *topology.Node) bool { return n.Name == c.local.Name || c.ExpectedBack(n.Name) }
	stays := func(n *topology.Node) bool { return n.Up() && !stops(n) }
	e.CanBackUp = cluster.AllServe((*topology.Node).Up)
	e.TakesMajority = !cluster.AllServe(stays)
	e.LoaderRuns = view.Loader != nil && cluster.Node(view.Loader.Node).Up()
	e.OthersStay = slices.ContainsFunc(cluster.Nodes, stays)
	for _, shard := range e.Unsaved {
		if !cluster.HasCopy(directory.ShardGroup(shard), stays) {
			e.LastCopy = append(e.LastCopy, shard)
		}
	}
	return e
}

// unsavedShards lists the shards in this node's memory that no disk has, and that have changed after the saved indexes.
// Unlike [Cluster.Activity], it also judges a shard that has no leader.
func (c *Cluster) unsavedShards(view *directory.View, saved []uint64) (unsaved []cloakroom.ShardID, holdsAll bool) {
	c.groups.MembersMu.RLock()
	defer c.groups.MembersMu.RUnlock()
	backup := directory.Backup{Indexes: saved}
	holdsAll = true
	for i := range view.Shards {
		s := &view.Shards[i]
		id := directory.ShardGroup(s.ID)
		g := c.groups.Group(id)
		if g == nil || g.Member() == nil {
			holdsAll = false
			continue
		}
		machine, ok := g.Member().Machine.(interface{ Activity() state.Activity })
		if ok && s.OnlyInMemory() && machine.Activity().Changed > backup.Index(id) {
			unsaved = append(unsaved, s.ID)
		}
	}
	return unsaved, holdsAll
}

// RequestBackup asks the backup job for a backup now. One that begins afterwards has at least that epoch as [directory.Backup.Began].
func (c *Cluster) RequestBackup(ctx context.Context) (epoch uint64, err error) {
	if err := c.Order(ctx, &directory.Command{NextSealing: &directory.NextSealing{}}); err != nil { // it raises the epoch
		return 0, err
	}
	epoch = c.Directory().Epoch
	c.AnnounceUndo(ctx)
	return epoch, nil
}

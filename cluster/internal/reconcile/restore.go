package reconcile

import (
	"cmp"
	"errors"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// One node has the backup of a restore. If it cannot hold every shard, it loads some, and the usual placement copies them to the
// nodes that join. Placement counts the shards that are still in the backup as that node's, so it also moves the loaded ones away.

// loader is the state from which a node decides whether it loads another shard from the backup.
type loader struct {
	mu       sync.Mutex
	admitted [cloakroom.MaxShards]bool // its load has begun, and has not failed
	perShard int64                     // the record memory of one shard, as measured here; 0: not known yet
	failed   bool                      // the last load has run out of memory
	spread   bool                      // local.Restore.Spread has succeeded
}

// RestoreNeeds says what the node with the backup needs before it loads more shards. The zero value means nothing.
type RestoreNeeds struct {
	Nodes, Running int   // how many nodes must run, and how many do
	ShardBytes     int64 // the record memory of one shard and its index, if known
	Smallest       int64 // how much record memory the smallest running node has for shards
	TooLarge       bool  // no number of such nodes is enough
}

// RestoreNeeds returns what keeps this node from loading the next shard.
func (rec *Reconciler) RestoreNeeds() RestoreNeeds {
	rec.loader.mu.Lock()
	defer rec.loader.mu.Unlock()
	return rec.needs(rec.local.Directory())
}

// mayLoad reports whether this node may load a shard from the backup now.
func (rec *Reconciler) mayLoad(view *directory.View, shard cloakroom.ShardID) bool {
	l, restore := &rec.loader, rec.local.Config.Disk.Restore
	l.mu.Lock()
	defer l.mu.Unlock()
	free, limit := rec.local.Config.RecordMemory()
	if l.admitted[shard] || limit == 0 {
		return true
	}
	held, running := rec.heldShards(view)
	if held > 0 && held == running {
		measured := (limit-free)/int64(held) + 1 // too high while a replica that has left is being freed
		l.perShard = min(cmp.Or(l.perShard, measured), measured)
	}
	atomic := restore != nil && !l.spread
	alone := atomic && restore.Nodes <= 1 && !l.failed
	switch needs := rec.needs(view); {
	case alone && l.perShard == 0:
		l.admitted[shard] = held == 0 || restore.Memory <= limit/4*3 // the estimate can be too low
	case alone && l.perShard*int64(len(view.Shards)) <= limit:
		l.admitted[shard] = true
	case atomic:
		err := restore.Spread()
		l.spread = err == nil
		if err != nil {
			rec.groups.LogFailure(rec.groups.Dir, "cannot open the restore to other nodes", err)
		}
	case view.Unloaded() == len(view.Shards): // the first shard shows how many nodes are needed
		l.admitted[shard] = held == 0
	case needs.Running >= needs.Nodes:
		l.admitted[shard] = held == 0 || l.perShard > 0 && int64(held+1)*needs.ShardBytes <= rec.usable(limit)
	}
	return l.admitted[shard]
}

// noteLoad records the result of an attempt to load a shard from the backup, and whether the shard is in memory.
func (rec *Reconciler) noteLoad(shard cloakroom.ShardID, loaded bool, err error) {
	l := &rec.loader
	l.mu.Lock()
	defer l.mu.Unlock()
	l.admitted[shard], l.failed = loaded, errors.Is(err, cloakroom.ErrMemoryFull)
}

// heldShards counts the shards that take memory on this node or soon will, and those of them that have all their records.
func (rec *Reconciler) heldShards(view *directory.View) (held, running int) {
	for i := range view.Shards {
		s := &view.Shards[i]
		at := slices.IndexFunc(s.Replicas, func(r directory.ReplicaInfo) bool { return r.Node == rec.local.Name })
		m := rec.groups.Group(directory.ShardGroup(s.ID)).Member()
		if m != nil || at >= 0 && (s.Seed == nil || rec.loader.admitted[i]) {
			held++
		}
		if m != nil && at >= 0 && s.Replicas[at].State == directory.Voter && m.InService() && m.Replica.Progress().Applied > 0 {
			running++
		}
	}
	return held, running
}

// needs returns the number of nodes that can hold all replicas. Placement gives each node equally many, so the smallest counts.
func (rec *Reconciler) needs(view *directory.View) RestoreNeeds {
	_, limit := rec.local.Config.RecordMemory()
	n := RestoreNeeds{ShardBytes: rec.loader.perShard, Smallest: rec.usable(limit), Running: 1}
	for i := range view.Nodes {
		if node := &view.Nodes[i]; node.Name != rec.local.Name && node.Active() && !node.Emptying() && rec.net.Tracker.IsAlive(node) {
			if _, limit := rec.net.Tracker.MemoryOf(node.Name); limit > 0 {
				n.Running, n.Smallest = n.Running+1, min(n.Smallest, rec.usable(limit))
			}
		}
	}
	if index, loss := rec.local.Config.IndexBytes, view.Shards[0].Loss; n.ShardBytes > 0 {
		if index != nil && loss != nil {
			n.ShardBytes += index(view.Schema) * int64(loss.Kept)
		}
		n.Nodes = placement.NodesFor(len(view.Shards), view.Settings.Replication, int(n.Smallest/n.ShardBytes))
	}
	n.TooLarge = n.Nodes == 0 && (n.ShardBytes > 0 || rec.loader.failed)
	if n.TooLarge && n.ShardBytes > 0 {
		n.Nodes = n.Running + 1 // load nothing more
	}
	if restore := rec.local.Config.Disk.Restore; restore != nil && view.Unloaded() >= len(view.Shards)-1 {
		n.Nodes = max(n.Nodes, restore.Nodes)
	}
	return n
}

// usable returns the record memory that shards may fill on a node with that limit, so that it still takes writes.
func (rec *Reconciler) usable(limit int64) int64 { return limit - rec.net.Tracker.Reserve(limit) }

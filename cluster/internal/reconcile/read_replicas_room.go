package reconcile

import (
	"errors"
	"math"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
)

// ownReplica is a replica of a shard that the directory lists on this node, and that is not leaving.
type ownReplica struct {
	group   *groups.Group
	id      string
	bytes   int64 // its record memory; 0 unless it runs
	read    bool  // it is a read replica that the node has not dropped
	waiting bool  // it is a read replica that the node has not started yet
	loading bool  // it is receiving its state, or is about to
	last    bool  // it is only in memory, and may be the last copy of a shard that is down
}

// ownRoom describes this node's replicas of shards, and the room beside them.
type ownRoom struct {
	placement.NodeRoom
	replicas    []ownReplica
	shardSize   int64 // of the largest replica; shards are about equally large
	subjects    int64 // in all replicas
	outOfMemory bool  // a replica has failed for lack of memory
}

func (o *ownRoom) loading() bool {
	return slices.ContainsFunc(o.replicas, func(r ownReplica) bool { return r.loading })
}

// free counts so many bytes of memory and disk as free.
func (o *ownRoom) free(bytes int64) {
	o.Used -= bytes
	if o.FreeDisk != math.MaxInt64 {
		o.FreeDisk += bytes
	}
}

// measureRoom returns this node's room as it will be when the replicas on their way have arrived, the dropped ones
// have stopped, and the search index is built.
func (rec *Reconciler) measureRoom(view *directory.View) *ownRoom {
	free, limit := rec.local.Config.RecordMemory()
	o := &ownRoom{NodeRoom: placement.NodeRoom{Used: limit - free, FreeDisk: math.MaxInt64}}
	o.Usable = placement.Room(limit, len(view.Shards))
	if view.StoresOnDisk(directory.ShardGroup(0)) {
		o.FreeDisk = int64(min(rec.groups.FreeDisk(), math.MaxInt64))
	}
	for _, s := range rec.groups.AllShards() {
		if f := s.Failure.Load(); f != nil && errors.Is(f.Err, cloakroom.ErrMemoryFull) {
			o.outOfMemory = true
		}
		for r := range view.Shards[s.ShardID].All() {
			if r.Node == rec.local.Name && r.State != directory.Leaving {
				rec.measureReplica(o, s, r)
			}
		}
	}
	for _, r := range o.replicas {
		if r.loading {
			o.free(r.bytes - o.shardSize)
		}
	}
	if cfg := &rec.local.Config; cfg.IndexBytes != nil && cfg.IndexSize != nil {
		o.Used += max(o.subjects*cfg.IndexBytes(view.Schema)-cfg.IndexSize(), 0)
	}
	return o
}

// measureReplica adds the local replica r of s to o.
func (rec *Reconciler) measureReplica(o *ownRoom, s *groups.Shard, r *directory.ReplicaInfo) {
	decision := rec.reads.of(s.ID, r.ID)
	if decision != nil && decision.drop {
		if !decision.stopped.Load() {
			o.free(decision.bytes)
		}
		return
	}
	own := ownReplica{group: s.Group, id: r.ID, read: r.State == directory.ReadOnly}
	own.waiting = own.read && decision == nil
	down := rec.net.Router.Down(s.Group)
	caughtUp := false
	if m, bytes, subjects := rec.groups.Size(s); m != nil && m.Self.ID == r.ID {
		own.bytes = bytes
		o.subjects += int64(subjects)
		own.last = down && m.Store == nil
		caughtUp = m.Lease.Until() > 0
	}
	stuck := hasFailed(s.Group, r.ID) || down
	own.loading = !caughtUp && !own.waiting && !stuck
	o.replicas = append(o.replicas, own)
	o.shardSize = max(o.shardSize, own.bytes)
}

// DropReadReplicasLoop drops read replicas when this node gets short of memory or disk, until the cluster closes. It
// calls no other node.
func (rec *Reconciler) DropReadReplicasLoop() {
	for {
		grown := rec.groups.Grown.Wait()
		views := rec.local.Views.Changed()
		tick := rec.local.NextTick()
		view := rec.local.Directory()
		loading := false
		if view.ReadReplicasOn(rec.local.Name) > 0 {
			room := rec.measureRoom(view)
			rec.dropReadReplicas(room)
			loading = room.loading()
			if rec.local.Sleep(rec.local.Ctx, nil, readReplicaInterval) != nil {
				return
			}
		} else {
			grown = nil
		}
		if loading {
			continue
		}
		select {
		case <-grown:
		case <-views:
		case <-tick:
		case <-rec.local.Ctx.Done():
			return
		}
	}
}

// dropReadReplicas drops the read replicas that have failed, and as many others as it takes to make room.
func (rec *Reconciler) dropReadReplicas(room *ownRoom) {
	for _, r := range slices.Backward(room.replicas) {
		if !r.read || r.last {
			continue
		}
		reason := "the node is getting short of memory or disk"
		short := room.outOfMemory || room.MustDropReadReplica(room.shardSize)
		if !short && !hasFailed(r.group, r.id) {
			continue
		}
		if !short {
			reason = "it has failed"
		}
		rec.reads.pausedUntil.Store(rec.local.Ticks() + MaxBackoffTicks)
		rec.decideDrop(&r, reason)
		if r.loading {
			room.free(room.shardSize)
		} else {
			room.free(r.bytes)
		}
	}
}

func (rec *Reconciler) decideDrop(r *ownReplica, reason string) {
	rec.local.Logger.Info("dropping a read replica", "group", r.group.ID.String(), "reason", reason)
	rec.reads.set(r.group.ID, &readDecision{id: r.id, drop: true, bytes: r.bytes})
}

// AddReadReplicasLoop gives this node a read replica of each shard that it lacks, one after the other and as far as
// it has room, until the cluster closes. It starts those that the node has on its disk in the same way.
func (rec *Reconciler) AddReadReplicasLoop() {
	lastAdded := rec.local.Ticks()
	for {
		tick := rec.local.NextTick()
		again := onNextEvent
		if view := rec.local.Directory(); rec.wantsReadReplicas(view) {
			room := rec.measureRoom(view)
			patient := rec.local.Ticks()-lastAdded < MaxBackoffTicks
			if room.loading() && patient {
				again = readReplicaInterval
			} else if rec.addReadReplica(view, room) {
				lastAdded = rec.local.Ticks()
				again = readReplicaInterval
			}
		}
		if rec.local.Sleep(rec.local.Ctx, tick, again) != nil {
			return
		}
	}
}

// wantsReadReplicas reports whether this node may add or start a read replica now.
func (rec *Reconciler) wantsReadReplicas(view *directory.View) bool {
	if !view.Settings.ReadReplicas || view.Restoring() {
		return false
	}
	self, _ := view.Node(rec.local.Name)
	stays := self.Active() && self.Incarnation == rec.local.Incarnation && !self.Emptying() && !rec.local.Leaving.Load()
	paused := rec.local.Ticks() < rec.reads.pausedUntil.Load()
	return stays && !paused && rec.groups.DiskFault() == nil
}

// addReadReplica starts one read replica that the directory lists, or else adds one. It reports whether it may have
// more to do at once.
func (rec *Reconciler) addReadReplica(view *directory.View, room *ownRoom) bool {
	if room.outOfMemory {
		return false
	}
	for _, r := range room.replicas {
		if !r.waiting {
			continue
		}
		size, known := rec.shardSize(view, r.group)
		if !known {
			continue
		}
		if room.FitsReadReplica(size) {
			rec.reads.set(r.group.ID, &readDecision{id: r.id})
		} else {
			rec.decideDrop(&r, "the node has no room for it")
		}
		return true
	}
	for _, g := range rec.missingShards(view) {
		if size, known := rec.shardSize(view, g); known {
			return room.FitsReadReplica(size) && rec.registerReadReplica(view, g)
		}
	}
	return false
}

// missingShards returns the shards of which the directory lists nothing on this node. Each node begins at another one,
// so that they do not all ask the same leader for its state.
func (rec *Reconciler) missingShards(view *directory.View) (missing []*groups.Group) {
	shards := rec.groups.AllShards()
	first := slices.IndexFunc(view.Nodes, func(n directory.NodeInfo) bool { return n.Name == rec.local.Name })
	for i := range shards {
		s := shards[(first+i)%len(shards)]
		info := &view.Shards[s.ShardID]
		here := false
		for r := range info.All() {
			here = here || r.Node == rec.local.Name
		}
		if !here && info.Seed == nil {
			missing = append(missing, s.Group)
		}
	}
	return missing
}

// shardSize asks the leader of g how much record memory a replica takes.
func (rec *Reconciler) shardSize(view *directory.View, g *groups.Group) (bytes int64, known bool) {
	leader := rec.net.Router.CurrentLeader(g)
	if leader == "" || !rec.net.Tracker.Alive(leader) {
		return 0, false
	}
	usage := rec.net.Monitor.MemoryUsage(rec.local.Ctx, view, map[string]bool{leader: true})
	for id, r := range usage[leader].Replicas {
		if group, _, _ := view.Replica(id); group == g.ID && r.Leads {
			return r.Bytes, true
		}
	}
	return 0, false
}

// registerReadReplica asks the directory for a new read replica of g on this node. It reports whether that has
// worked, or is worth trying again at once.
func (rec *Reconciler) registerReadReplica(view *directory.View, g *groups.Group) bool {
	self, err := local.NewIdentity(rec.local.Config.Rand)
	if err != nil {
		return false
	}
	rec.reads.set(g.ID, &readDecision{id: self.ID})
	r := directory.ReplicaInfo{
		ID:          self.ID,
		Address:     self.Addr,
		Node:        rec.local.Name,
		Incarnation: rec.local.Incarnation,
		State:       directory.ReadOnly,
	}
	add := &directory.AddReplica{Group: g.ID, Seen: view.Epoch, Replica: r}
	err = rec.dirClient.OrderWithTimeout(rec.local.Ctx, &directory.Command{AddReplica: add})
	return err == nil || errors.Is(err, cloakroom.ErrConflict)
}

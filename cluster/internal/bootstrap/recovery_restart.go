package bootstrap

import (
	"context"
	"math"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/lease"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wire"
)

// RestartLostShards restarts a shard empty if all its voters were in memory and their incarnations
// have ended, so that its data is certainly gone. It runs only on the directory's leader. It does
// nothing while a voter may still run, because a partition must not destroy data that a majority
// has. A shard in memory with a copy continues from that, and one on disk waits for an operator.
// It reports whether it restarted a shard, after which another may be due.
func (rc *Recoverer) RestartLostShards(ctx context.Context) bool {
	m, term := rc.groups.Dir.Lead()
	if m == nil || rc.local.Alone() {
		return false
	}
	if rc.local.Config.MayReload && rc.groups.Shards.Load() == nil {
		return false // until the shards start, a backup may give them their states
	}
	view := rc.local.Directory()
	if !view.Features().Supported() {
		return false
	}
	rc.recoverStuckRemovals(ctx, view)
	if view.Restoring() {
		return false // a backup has these shards
	}
	if !view.LoaderIsMember() { // a loader does this itself, since it can compare the copies with its backups
		if _, err := rc.ContinueFromCopies(ctx, nil); err != nil {
			rc.groups.LogFailure(rc.groups.Dir, "cannot restart a shard from its newest copy", err)
		}
	}
	if view.LoadsBackups() {
		return false
	}
	empty := rc.strandedWithoutCopy(ctx, view)
	asking, cancel := context.WithTimeout(ctx, local.ProbeTimeout) // for all shards together, since this blocks the directory's loop
	defer cancel()
	for i := range view.Shards {
		g := directory.ShardGroup(view.Shards[i].ID)
		ended := isLostInMemory(view, &view.Shards[i]) && !rc.MayServe(m, term, view, g)
		lost := ended && !rc.mayHaveCopy(asking, view, g)
		if !lost && !slices.Contains(empty, view.Shards[i].ID) {
			continue
		}
		if rc.mayGetLoader(asking, view) {
			return false
		}
		node, ok := rc.leastLoaded(view)
		if !ok {
			return false
		}
		if err := rc.restartShardOn(ctx, view, &view.Shards[i], node); err != nil {
			rc.groups.LogFailure(rc.groups.Dir, "cannot restart a lost shard as an empty one", err)
			return false
		}
		return true
	}
	return false
}

// mayGetLoader reports whether a member may yet record itself as the loader of a cluster that was raised to the floor. A
// member that does not answer may be that one.
func (rc *Recoverer) mayGetLoader(ctx context.Context, view *directory.View) bool {
	if !view.MayLackLoader() {
		return false
	}
	if rc.local.Config.MayReload {
		return true
	}
	states := rc.net.Monitor.States(ctx, rc.local.Name)
	return slices.ContainsFunc(view.Nodes, func(n directory.NodeInfo) bool {
		state, answers := states[n.Name]
		return n.Active() && n.Name != rc.local.Name && (!answers || state.MayReload)
	})
}

// RestartEmpty restarts the [Recoverer.LostShards] empty on this node, which has found that no backup was ever saved. It does
// nothing unless they wait for a backup, because the directory's leader restarts them otherwise.
func (rc *Recoverer) RestartEmpty(ctx context.Context) error {
	view := rc.local.Directory()
	if !view.LoadsBackups() {
		return nil
	}
	self, _ := view.Node(rc.local.Name)
	for _, shard := range rc.lostShards(ctx, view) {
		if err := rc.restartShardOn(ctx, view, &view.Shards[shard], &self); err != nil {
			return err
		}
	}
	return nil
}

// MayServe reports whether a node that was removed as dead could still answer for the lost group g. If it is only cut off, it can
// until its view lease expires. m is the directory's leader.
func (rc *Recoverer) MayServe(m *groups.Member, term uint64, view *directory.View, g directory.GroupID) bool {
	now := rc.local.Uptime()
	priorLeases := m.Granted.PriorLeaseExpiry(term, now, rc.local.ViewLength()) > now
	leased := m.Granted.Before(math.MaxUint64, now, nil)
	info, _ := view.Group(g)
	return slices.ContainsFunc(info.Replicas, func(r directory.ReplicaInfo) bool {
		if n, ok := view.Node(r.Node); ok && n.Active() {
			return false // the node has restarted, so the replica's incarnation has ended
		}
		return priorLeases || slices.ContainsFunc(leased, func(s lease.Grant) bool { return s.Replica == r.Incarnation })
	})
}

// Refounded counts the shards that this node has restarted empty.
func (rc *Recoverer) Refounded() uint64 { return rc.refounded.Load() }

// restartShardOn restarts a shard empty, with its only voter on node.
func (rc *Recoverer) restartShardOn(ctx context.Context, view *directory.View, s *directory.ShardInfo, node *directory.NodeInfo) error {
	loss := &directory.Loss{Had: subjectsBeforeLoss(rc.groups.DirState(), s)}
	rc.setPeriod(loss, s, 0)
	cmd, err := rc.reviveCommand(view, &Finding{Shard: s.ID, Node: node.Name}, loss)
	if err != nil {
		return err
	}
	if err := rc.dirClient.OrderWithTimeout(ctx, cmd); err != nil {
		return err
	}
	rc.refounded.Add(1)
	// The directory has the loss, and each node logs all losses in one line.
	rc.local.Logger.Debug("all voters of a shard are gone, and what it held with them: it begins anew, empty",
		"group", directory.ShardGroup(s.ID).String(), "generation", s.Generation+1, "node", node.Name)
	if rc.local.Config.Refounded != nil {
		rc.local.Config.Refounded(s.ID, s.Generation+1)
	}
	return nil
}

// mayHaveCopy reports whether a replica of the lost group g has data, or does not answer. It may be a read replica that
// is being promoted or dropped, or a voter whose leader has not told the directory.
func (rc *Recoverer) mayHaveCopy(ctx context.Context, view *directory.View, g directory.GroupID) bool {
	info, _ := view.Group(g)
	return slices.ContainsFunc(slices.Concat(info.Replicas, info.ReadReplicas), func(r directory.ReplicaInfo) bool {
		if !view.LogSurvives(&r) {
			return false
		}
		reply, err := rc.progressOf(ctx, view, g, &r)
		return err != nil || reply.Voter || reply.Applied > 0
	})
}

// progressOf asks a replica for its log position. It does not wait for a silent node.
func (rc *Recoverer) progressOf(
	ctx context.Context, view *directory.View, g directory.GroupID, r *directory.ReplicaInfo,
) (reply wire.ProgressReply, err error) {
	req := wire.ProgressRequest{Group: uint32(g), Replica: r.ID}
	if r.Node == rc.local.Name {
		return rc.net.Router.LocalProgress(&req), nil
	}
	if node, _ := view.Node(r.Node); !rc.net.Tracker.IsAlive(&node) {
		return reply, cloakroom.ErrUnavailable
	}
	err = rc.net.Invoke(ctx, r.Node, wire.Progress, req.Append(nil), &reply)
	return reply, err
}

// leastLoaded returns the live node with the fewest replicas. Ties go to the first name.
func (rc *Recoverer) leastLoaded(view *directory.View) (best *directory.NodeInfo, ok bool) {
	load := make(map[string]int)
	for g := range view.Groups() {
		info, _ := view.Group(g)
		for i := range info.Replicas {
			if r := &info.Replicas[i]; r.State != directory.Leaving && view.LogSurvives(r) {
				load[r.Node]++
			}
		}
	}
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if n.Active() && !n.Emptying() && rc.net.Tracker.IsAlive(n) && (best == nil || load[n.Name] < load[best.Name]) {
			best = n
		}
	}
	return best, best != nil
}

// stuckTicks is the number of ticks between two checks of recoverStuckRemovals.
const stuckTicks = 10

// recoverStuckRemovals restarts a shard in which the removal of a live voter can never be committed,
// because another voter was lost at that moment and Raft no longer counts the leaving one. The live
// replicas are a bare majority of the previous configuration. So the newest of their logs has every
// acknowledged write, and nothing can be committed without them.
func (rc *Recoverer) recoverStuckRemovals(ctx context.Context, view *directory.View) {
	now := rc.local.Ticks()
	if now < rc.stuckCheckedAt+stuckTicks {
		return
	}
	rc.stuckCheckedAt = now
	ctx, cancel := context.WithTimeout(ctx, local.StepTimeout)
	defer cancel()
	for i := range view.Shards {
		s, before := &view.Shards[i], rc.stuckAt[i]
		rc.stuckAt[i] = 0
		all, living := votesOf(view, s)
		staying := len(slices.DeleteFunc(slices.Clone(living), func(r directory.ReplicaInfo) bool { return r.State == directory.Leaving }))
		if dead := all - len(living); dead == 0 || len(living) != all/2+1 || staying > dead {
			continue
		}
		f, found := rc.newestOfMajority(ctx, view, s, living)
		if staying == 0 && f.led {
			f, found = rc.leadersLog(view, s, living)
		}
		if !found {
			continue
		}
		rc.stuckAt[i] = s.Changed
		if before != s.Changed {
			continue // wait for a second check: it may only be an election
		}
		rc.local.Logger.Warn("a removal cannot be committed: the shard goes on from the newest log of its majority", "shard", s.ID, "node", f.Node)
		if err := rc.revive(ctx, view, &f, nil); err != nil {
			rc.groups.LogFailure(rc.groups.Dir, "cannot restart a shard that is stuck removing a replica", err)
		}
	}
}

// newestOfMajority finds the newest log among living, a bare majority of a shard. It finds none if the shard has a
// leader, or if one of the logs is missing, damaged or an old copy.
func (rc *Recoverer) newestOfMajority(
	ctx context.Context, view *directory.View, s *directory.ShardInfo, living []directory.ReplicaInfo,
) (f Finding, found bool) {
	var nodes []string
	for _, r := range s.Replicas {
		if view.LogSurvives(&r) && !slices.Contains(nodes, r.Node) {
			nodes = append(nodes, r.Node)
		}
	}
	f, err := rc.survey(ctx, s.ID, nodes, rc.groups.DirState())
	unread := slices.ContainsFunc(living, func(r directory.ReplicaInfo) bool { return !slices.Contains(f.read, r.ID) })
	sound := err == nil && !unread && len(f.Faults) == 0
	return f, sound && !f.led && f.Copy.Generation == s.Generation
}

// leadersLog finds the log of a shard's leader among living, a bare majority in which every replica is leaving. That
// happens when removed nodes join again without the one that had the last voter. The shard serves, but none of them can
// ever leave, and no new replica gets a vote. Every commit needs the leader's log, so that has all writes when the new
// generation stops it.
func (rc *Recoverer) leadersLog(
	view *directory.View, s *directory.ShardInfo, living []directory.ReplicaInfo,
) (f Finding, found bool) {
	leader := rc.net.Monitor.Leaders(view)[directory.ShardGroup(s.ID)]
	for _, r := range living {
		if r.Node == leader && r.Durable {
			log := wire.CopyReply{Replica: r.ID, Generation: s.Generation}
			return Finding{Shard: s.ID, Node: leader, Copy: log}, true
		}
	}
	return f, false
}

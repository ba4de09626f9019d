package reconcile

import (
	"context"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/placement"
)

// joinerGraceTicks is how long the leader waits for a node to register its own directory replica, as a joining node does, before
// it assigns one to that node. If the node were dead by then, the assigned replica would block all later steps.
const joinerGraceTicks = 3

// reconcilePlacement takes the next placement step, if this node leads the directory. It returns
// the delay until the next pass.
func (rec *Reconciler) reconcilePlacement(ctx context.Context) time.Duration {
	m, term := rec.groups.Dir.Lead()
	if m == nil || rec.local.Alone() {
		rec.lastPass.Store(nil)
		return onNextEvent
	}
	var pass placementPass
	defer func() { rec.lastPass.Store(&pass) }()
	view := rec.local.Directory()
	if term != rec.ledTerm {
		rec.ledTerm, rec.ledSince = term, rec.local.Ticks()
		rec.net.Tracker.BecameLeader(view, rec.ledSince)
	}
	if !view.Features().Supported() {
		return onNextEvent // this node runs no shards yet, and other members may place replicas by older rules
	}
	health := rec.liveness(view, rec.ledSince)
	again := rec.findBuilt(ctx, view)
	health.Built, health.Usage = rec.built, rec.net.Monitor.MemoryUsage(ctx, view, health.Alive)
	rec.history.addTo(&health, view, rec.local.Ticks())
	pass.built = health.Built
	pass.avoid = health.Avoid
	step, due := placement.Next(view, health, rec.local.Config.Installs)
	if !due {
		rec.missing = placement.Step{}
		rec.removeDeadNode(ctx, view, health)
		return again
	}
	if step.Kind == placement.Add && step.Group == directory.DirectoryGroup && !rec.overdue(step, rec.local.Ticks()) {
		return onNextEvent
	}
	if err := rec.applyPlacement(ctx, step); err != nil {
		rec.groups.LogFailure(rec.groups.Dir, "replica not placed", err)
		pass.failed = !errors.Is(err, cloakroom.ErrConflict) // a conflict only means that the view was old
		return onNextEvent
	}
	if step.Failed {
		rec.history.noteFailure(view, step.Replica, rec.local.Ticks())
	}
	return immediately
}

// findBuilt records in rec.built which replicas of shards with a single voter have caught up, and returns the delay
// until the next pass. The directory shows that a replica has caught up only once it becomes a voter. But a shard's
// second replica may not become one until a third is ready too; see [placement.DefersSecondVote].
func (rec *Reconciler) findBuilt(ctx context.Context, view *directory.View) time.Duration {
	built, again := map[string]bool{}, onNextEvent
	for i := range view.Shards {
		g := rec.groups.Group(directory.ShardGroup(view.Shards[i].ID))
		if g == nil || !placement.DefersSecondVote(view) || view.Voters(g.ID) > 1 {
			continue
		}
		for _, r := range view.Shards[i].Replicas {
			if rec.built[r.ID] || r.State != directory.Preparing {
				built[r.ID] = true
			} else if p, _ := rec.progressIfAlive(ctx, g, r.Node, r.ID); p.Applied > 0 && p.Applied+network.MaxLag >= p.Commit {
				built[r.ID] = true
			} else if rec.net.Tracker.Alive(r.Node) {
				again = 5 * catchUpInterval
			}
		}
	}
	rec.built = built
	return again
}

// removeDeadNode removes one dead member whose replicas are all rebuilt, if the settings ask for that.
// A node that still calls this one stays, because it runs, and only its port is unreachable.
func (rec *Reconciler) removeDeadNode(ctx context.Context, view *directory.View, health placement.Health) {
	for i := 0; view.Settings.RemoveDead && i < len(view.Nodes); i++ {
		name := view.Nodes[i].Name
		if !health.Dead[name] || view.Holds(name) > 0 || rec.net.Tracker.Calls(name) {
			continue
		}
		// RemoveNode.Dead stays false, so the directory refuses if the node has come back and got a replica meanwhile.
		if err := rec.dirClient.OrderWithTimeout(ctx, &directory.Command{RemoveNode: &directory.RemoveNode{Name: name}}); err != nil {
			rec.groups.LogFailure(rec.groups.Dir, "dead node not removed", err)
		} else if removed := rec.local.Config.RemovedDead; removed != nil {
			removed(name)
		}
		return
	}
}

// applyPlacement records a placement step in the directory.
func (rec *Reconciler) applyPlacement(ctx context.Context, step placement.Step) error {
	if step.Kind == placement.Leave {
		_, r, _ := rec.local.Directory().Replica(step.Replica)
		rec.local.Logger.Info("replica is to leave", "group", step.Group.String(), "node", r.Node, "reason", string(step.Why))
		return rec.dirClient.OrderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{
			Group: step.Group, ID: step.Replica, State: directory.Leaving, Seen: step.Seen}})
	}
	if !step.Missing {
		rec.local.Logger.Info("replica is to be made", "group", step.Group.String(), "node", step.Node, "reason", string(step.Why))
	}
	if step.Replica != "" {
		return rec.dirClient.OrderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{
			Group: step.Group, ID: step.Replica, State: directory.Preparing, Seen: step.Seen}})
	}
	self, err := local.NewIdentity(rec.local.Config.Rand)
	if err != nil {
		return err
	}
	return rec.dirClient.OrderWithTimeout(ctx, &directory.Command{AddReplica: &directory.AddReplica{Group: step.Group, Seen: step.Seen,
		Replica: directory.ReplicaInfo{ID: self.ID, Address: self.Addr,
			Node: step.Node, Incarnation: step.Incarnation, State: directory.Preparing}}})
}

// overdue reports whether a node has lacked a directory replica for joinerGraceTicks. Only
// reconcilePlacement calls it.
func (rec *Reconciler) overdue(step placement.Step, tick int64) bool {
	if rec.missing.Node != step.Node || rec.missing.Incarnation != step.Incarnation {
		rec.missing, rec.missingSince = step, tick
	}
	return tick-rec.missingSince >= joinerGraceTicks
}

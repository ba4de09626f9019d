package cluster

import (
	"context"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// joinerGraceTicks is how many ticks a node has to bring the replica of the
// directory that it drew itself, as joiners do, before one is made up for it.
// A node that is dead by then would hold up all later steps.
const joinerGraceTicks = 3

// plan carries out the next step of the placement, if this node leads the
// directory. It returns when to look again.
func (rec *reconciler) reconcilePlacement(ctx context.Context) time.Duration {
	m, term := rec.dir.lead()
	if m == nil || rec.alone() {
		return onNextEvent
	}
	view := rec.Directory()
	if term != rec.ledTerm {
		rec.ledTerm, rec.ledSince = term, rec.tickCount.Load()
		rec.tracker.becameLeader(view, rec.ledSince)
	}
	step, due := placement.Next(view, rec.tracker.liveness(view, rec.ledSince, rec.net.deadAfterTicks), rec.cfg.Installs)
	if !due {
		rec.missing = placement.Step{}
		return onNextEvent
	}
	if step.Kind == placement.Add && step.Group == directory.DirectoryGroup && !rec.overdue(step, rec.tickCount.Load()) {
		return onNextEvent
	}
	if err := rec.applyPlacement(ctx, step); err != nil {
		rec.logFailure(rec.dir, "replica not placed", err)
		return onNextEvent
	}
	return immediately
}

// applyPlacement takes a step of the placement.
func (rec *reconciler) applyPlacement(ctx context.Context, step placement.Step) error {
	if step.Kind == placement.Leave {
		_, r, _ := rec.Directory().Replica(step.Replica)
		rec.cfg.Logger.Info("replica is to leave", "group", step.Group.String(), "node", r.Node, "reason", string(step.Why))
		return rec.dirClient.orderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{
			Group: step.Group, ID: step.Replica, State: directory.Leaving, Seen: step.Seen}})
	}
	self, err := newIdentity(rec.cfg.Rand)
	if err != nil {
		return err
	}
	if step.Why != placement.Missing {
		rec.cfg.Logger.Info("replica is to be made", "group", step.Group.String(), "node", step.Node, "reason", string(step.Why))
	}
	return rec.dirClient.orderWithTimeout(ctx, &directory.Command{AddReplica: &directory.AddReplica{Group: step.Group, Seen: step.Seen,
		Replica: directory.ReplicaInfo{ID: self.ID, Address: self.Addr,
			Node: step.Node, Life: step.Life, State: directory.Preparing}}})
}

// overdue reports whether a replica of the directory has been missing on a
// node for long enough to make one up. Only plan calls it.
func (rec *reconciler) overdue(step placement.Step, tick int64) bool {
	if rec.missing.Node != step.Node || rec.missing.Life != step.Life {
		rec.missing, rec.missingSince = step, tick
	}
	return tick-rec.missingSince >= joinerGraceTicks
}

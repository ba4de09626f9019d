package cluster

import (
	"context"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// joinerGraceTicks is how long a node has to register its own directory replica, as joiners do,
// before the leader places one there. If the node were dead by then, that replica would block all
// later steps.
const joinerGraceTicks = 3

// reconcilePlacement takes the next placement step, if this node leads the directory. It returns
// the delay until the next pass.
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

// applyPlacement records a placement step in the directory.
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
			Node: step.Node, Incarnation: step.Incarnation, State: directory.Preparing}}})
}

// overdue reports whether a node has lacked a directory replica for joinerGraceTicks. Only
// reconcilePlacement calls it.
func (rec *reconciler) overdue(step placement.Step, tick int64) bool {
	if rec.missing.Node != step.Node || rec.missing.Incarnation != step.Incarnation {
		rec.missing, rec.missingSince = step, tick
	}
	return tick-rec.missingSince >= joinerGraceTicks
}

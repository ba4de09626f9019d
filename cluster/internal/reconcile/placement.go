package reconcile

import (
	"context"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
)

// joinerGraceTicks is how long a node has to register its own directory replica, as joiners do,
// before the leader places one there. If the node were dead by then, that replica would block all
// later steps.
const joinerGraceTicks = 3

// reconcilePlacement takes the next placement step, if this node leads the directory. It returns
// the delay until the next pass.
func (rec *Reconciler) reconcilePlacement(ctx context.Context) time.Duration {
	m, term := rec.groups.Dir.Lead()
	if m == nil || rec.local.Alone() {
		return onNextEvent
	}
	view := rec.local.Directory()
	if term != rec.ledTerm {
		rec.ledTerm, rec.ledSince = term, rec.local.Ticks()
		rec.net.Tracker.BecameLeader(view, rec.ledSince)
	}
	step, due := placement.Next(view, rec.liveness(view, rec.ledSince), rec.local.Config.Installs)
	if !due {
		rec.missing = placement.Step{}
		return onNextEvent
	}
	if step.Kind == placement.Add && step.Group == directory.DirectoryGroup && !rec.overdue(step, rec.local.Ticks()) {
		return onNextEvent
	}
	if err := rec.applyPlacement(ctx, step); err != nil {
		rec.groups.LogFailure(rec.groups.Dir, "replica not placed", err)
		return onNextEvent
	}
	return immediately
}

// applyPlacement records a placement step in the directory.
func (rec *Reconciler) applyPlacement(ctx context.Context, step placement.Step) error {
	if step.Kind == placement.Leave {
		_, r, _ := rec.local.Directory().Replica(step.Replica)
		rec.local.Logger.Info("replica is to leave", "group", step.Group.String(), "node", r.Node, "reason", string(step.Why))
		return rec.dirClient.OrderWithTimeout(ctx, &directory.Command{SetReplica: &directory.SetReplica{
			Group: step.Group, ID: step.Replica, State: directory.Leaving, Seen: step.Seen}})
	}
	self, err := local.NewIdentity(rec.local.Config.Rand)
	if err != nil {
		return err
	}
	if step.Why != placement.Missing {
		rec.local.Logger.Info("replica is to be made", "group", step.Group.String(), "node", step.Node, "reason", string(step.Why))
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

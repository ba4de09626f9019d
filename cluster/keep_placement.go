package cluster

import (
	"context"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// ownIdentity is how many ticks a node has to bring the replica of the
// directory that it drew itself, as joiners do, before one is made up for it.
// A node that is dead by then would hold up all later steps.
const ownIdentity = 3

// plan carries out the next step of the placement, if this node leads the
// directory. It returns when to look again.
func (kp *keeper) plan(ctx context.Context) time.Duration {
	m, term := kp.dir.lead()
	if m == nil || kp.alone() {
		return whenever
	}
	view := kp.Directory()
	if term != kp.ledTerm {
		kp.ledTerm, kp.ledSince = term, kp.ticked.Load()
		kp.pulse.succeed(view, kp.ledSince)
	}
	step, due := placement.Next(view, kp.pulse.sight(view, kp.ledSince, kp.net.patience), kp.cfg.Installs)
	if !due {
		kp.missing = placement.Step{}
		return whenever
	}
	if step.Kind == placement.Add && step.Group == directory.DirectoryGroup && !kp.overdue(step, kp.ticked.Load()) {
		return whenever
	}
	if err := kp.carryOut(ctx, step); err != nil {
		kp.trouble(kp.dir, "replica not placed", err)
		return whenever
	}
	return immediately
}

// carryOut takes a step of the placement.
func (kp *keeper) carryOut(ctx context.Context, step placement.Step) error {
	if step.Kind == placement.Leave {
		_, r, _ := kp.Directory().Replica(step.Replica)
		kp.cfg.Logger.Info("replica is to leave", "group", step.Group.String(), "node", r.Node, "reason", string(step.Why))
		return kp.registrar.step(ctx, &directory.Command{SetReplica: &directory.SetReplica{
			Group: step.Group, ID: step.Replica, State: directory.Leaving, Seen: step.Seen}})
	}
	self, err := newIdentity(kp.cfg.Rand)
	if err != nil {
		return err
	}
	if step.Why != placement.Missing {
		kp.cfg.Logger.Info("replica is to be made", "group", step.Group.String(), "node", step.Node, "reason", string(step.Why))
	}
	return kp.registrar.step(ctx, &directory.Command{AddReplica: &directory.AddReplica{Group: step.Group, Seen: step.Seen,
		Replica: directory.ReplicaInfo{ID: self.ID, Address: self.Addr,
			Node: step.Node, Life: step.Life, State: directory.Preparing}}})
}

// overdue reports whether a replica of the directory has been missing on a
// node for long enough to make one up. Only plan calls it.
func (kp *keeper) overdue(step placement.Step, tick int64) bool {
	if kp.missing.Node != step.Node || kp.missing.Life != step.Life {
		kp.missing, kp.missingSince = step, tick
	}
	return tick-kp.missingSince >= ownIdentity
}

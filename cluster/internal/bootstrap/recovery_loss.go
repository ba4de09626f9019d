package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/topology"
)

// Loss describes the subjects that a shard has lost, or would lose.
type Loss struct {
	Shard cloakroom.ShardID
	directory.Loss
	// Stopped means that the shard has lost its majority, even if all members run, and cannot answer. Otherwise it
	// works, but reports no subject as missing until the loss is accepted.
	Stopped bool
}

// Losses lists the shards that wait for an operator.
func (rc *Recoverer) Losses() (losses []Loss) {
	view, dir := rc.local.Directory(), rc.groups.Dir.Member()
	for i := range view.Shards {
		switch s := &view.Shards[i]; {
		case rc.CannotElect(view, s) && dir != nil:
			losses = append(losses, Loss{Shard: s.ID, Loss: directory.Loss{Had: subjectsBeforeLoss(dir.DirState, s)}, Stopped: true})
		case s.Loss != nil:
			losses = append(losses, Loss{Shard: s.ID, Loss: *s.Loss})
		}
	}
	return losses
}

// CannotElect reports whether a shard has no leader, and has lost so many logs that it could not
// elect one even if every member returned.
func (rc *Recoverer) CannotElect(view *directory.View, s *directory.ShardInfo) bool {
	g := rc.groups.Group(directory.ShardGroup(s.ID))
	if g == nil {
		return false
	}
	if _, led := g.Leader(); led {
		return false
	}
	var atBest topology.Quorum
	for _, r := range s.Replicas {
		lostHere := r.Node == rc.local.Name && g.LogLost.Load()
		atBest.Add(r.State, view.LogSurvives(&r) && !lostHere)
	}
	return !atBest.Majority() && rc.net.Monitor.Leaders(view)[g.ID] == ""
}

// AcceptLoss accepts the losses of the given shards, or of all if none is given. Without forGood it is a dry run.
func (rc *Recoverer) AcceptLoss(ctx context.Context, shards []cloakroom.ShardID, forGood bool) ([]Loss, error) {
	view := rc.local.Directory()
	if view.Restoring() {
		return nil, stateError("the restore has not loaded every shard yet: 'cloakroom health' says what it waits for")
	}
	losses := slices.DeleteFunc(rc.Losses(), func(l Loss) bool { return len(shards) > 0 && !slices.Contains(shards, l.Shard) })
	for _, shard := range shards {
		if !slices.ContainsFunc(losses, func(l Loss) bool { return l.Shard == shard }) {
			return nil, stateError("shard %d has no loss to accept", shard)
		}
	}
	for _, l := range losses {
		if err := rc.checkNoCopyLeft(ctx, view, l); err != nil {
			return nil, err
		}
	}
	for i := 0; forGood && i < len(losses); i++ {
		if err := rc.accept(ctx, view, losses[i]); err != nil {
			return nil, fmt.Errorf("accept the loss of shard %d: %w", losses[i].Shard, err)
		}
	}
	return losses, nil
}

// checkNoCopyLeft returns an error if a stopped shard must not restart empty, for example because
// a copy of it exists.
func (rc *Recoverer) checkNoCopyLeft(ctx context.Context, view *directory.View, l Loss) error {
	if !l.Stopped {
		return nil
	}
	waitsForBackup := view.LoadsBackups() && view.Shards[l.Shard].OnlyInMemory()
	if waitsForBackup && view.Lost(directory.ShardGroup(l.Shard)) {
		return awaitsBackupError(view, l.Shard)
	}
	switch f, err := rc.survey(ctx, l.Shard, activeNodesExcept(view, nil), rc.groups.DirState()); {
	case err != nil:
		return err
	case !f.lacksMajority(view):
		return cloakroom.Because(cloakroom.ErrUnavailable, fmt.Sprintf("shard %d is about to go on by itself", l.Shard))
	case f.Copy.Replica != "":
		return stateError("%s has a copy of shard %d with %d subjects: go on from it with 'cloakroom recover'", f.Node, l.Shard, f.Copy.Subjects)
	case len(f.Faults) > 0:
		return stateError("a damaged copy of shard %d would be deleted: move its folder away first: %s", l.Shard, strings.Join(f.Faults, "; "))
	case waitsForBackup:
		return awaitsBackupError(view, l.Shard)
	}
	if left := rc.removedLeaseLeft(view, &view.Shards[l.Shard]); left > 0 {
		return cloakroom.Because(cloakroom.ErrUnavailable, fmt.Sprintf("a node that was removed may still answer for shard %d, for %.0f s more", l.Shard, left.Seconds()+1))
	}
	return nil
}

// removedLeaseLeft returns how much longer a removed node may answer for s, if it is only cut off.
func (rc *Recoverer) removedLeaseLeft(view *directory.View, s *directory.ShardInfo) time.Duration {
	onRemovedNode := func(r directory.ReplicaInfo) bool {
		n, _ := view.Node(r.Node)
		return !n.Active() && n.Removed != view.Lineage.Epoch // a recovery has already waited out the leases of the nodes that it removed
	}
	if !slices.ContainsFunc(s.Replicas, onRemovedNode) {
		return 0
	}
	return rc.local.Views.LastEnd() + rc.local.ViewLength() - rc.local.Uptime()
}

// awaitsBackupError says why a shard that waits for a backup must not restart empty.
func awaitsBackupError(view *directory.View, shard cloakroom.ShardID) error {
	l := view.Loader
	if view.LoaderIsMember() {
		return stateError("shard %d waits until %s has loaded it from the backups in %s: 'cloakroom health' says what that needs", shard, l.Node, l.Folder)
	}
	return stateError("shard %d waits for the backups in %s: name them in recovery.backups of another node, and restart it; "+
		"if they are lost for good, run 'cloakroom backup forget' for each folder of backups", shard, l.Folder)
}

func (rc *Recoverer) accept(ctx context.Context, view *directory.View, l Loss) error {
	generation := view.Shards[l.Shard].Generation
	if l.Stopped {
		if err := rc.revive(ctx, view, &Finding{Shard: l.Shard, Node: rc.local.Name}, &l.Loss); err != nil {
			return err
		}
		generation++
	}
	return rc.dirClient.OrderWithTimeout(ctx, &directory.Command{AcceptLoss: &directory.AcceptLoss{Shard: l.Shard, Generation: generation}})
}

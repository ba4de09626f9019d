package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wire"
)

// StartDirectory starts the local directory replica. kept means that it resumes from a log on disk.
func (j *Joiner) StartDirectory() (m *groups.Member, kept bool, err error) {
	m, kept, err = j.replicas.StartDirectory()
	if err != nil {
		return nil, false, err
	}
	j.groups.SetMember(j.groups.Dir, m)
	j.noDirectoryLog.Store(!kept && !j.local.IsFounder())
	if kept {
		j.diskReplicaID = m.Self.ID
	}
	j.local.NoteInHistory(func(h *local.History) {
		if !kept {
			h.Since = local.NotJoined
		} else if len(h.Incarnations) == 0 {
			h.Since = j.local.LatestView().Epoch
		}
		h.Begin(j.local.Incarnation, j.local.Boot())
	})
	return m, kept, nil
}

// FoundOrJoin founds the cluster, returns to it, or joins it. m is the local directory replica.
func (j *Joiner) FoundOrJoin(ctx context.Context, m *groups.Member, kept bool) error {
	switch {
	case j.local.IsFounder():
		return j.bootstrap(ctx, m)
	case kept || j.local.RolledBack():
		return j.resume(ctx, m.Self)
	}
	err := j.join(ctx, m.Self)
	if errors.Is(err, errRolledBack) {
		return j.joinWithNewReplica(ctx, err)
	}
	return err
}

// bootstrap proposes the first command of a new cluster, which lists this node and its replicas.
func (j *Joiner) bootstrap(ctx context.Context, m *groups.Member) error {
	founded := func(self replica.Identity) directory.GroupInfo {
		return directory.GroupInfo{Generation: j.local.Config.Generation, Replicas: []directory.ReplicaInfo{
			{ID: self.ID, Address: self.Addr, Node: j.local.Name, Incarnation: j.local.Incarnation, State: directory.Voter}}}
	}
	durable := founded(m.Self)
	durable.Replicas[0].Durable = j.local.Config.Disk != nil
	kept := j.local.Config.Disk != nil && (&directory.View{Settings: j.local.Config.Settings}).StoresOnDisk(directory.ShardGroup(0))
	shards := make([]directory.ShardInfo, j.local.Config.Shards)
	for i := range shards {
		self, err := local.NewIdentity(j.local.Config.Rand)
		if err != nil {
			return err
		}
		shards[i] = directory.ShardInfo{ID: cloakroom.ShardID(i), GroupInfo: founded(self)}
		shards[i].Replicas[0].Durable = kept
	}
	node, err := j.net.NodeInfo()
	if err != nil {
		return err
	}
	cmd := &directory.Command{Init: &directory.Init{
		ClusterID: j.local.Config.ClusterID, Settings: j.local.Config.Settings,
		Nodes: []directory.NodeInfo{node}, Directory: durable, Shards: shards}}
	return m.Found(ctx, func() error {
		if m.DirState.Load().Epoch > 0 {
			return j.local.Views.Await(ctx, j.local.IsRegisteredIn) // an attempt with an unknown outcome was applied
		}
		return j.dirClient.Order(ctx, cmd)
	})
}

// registerRetryDelay is the pause between a returning node's attempts to register.
const registerRetryDelay = 250 * time.Millisecond

// resume registers this incarnation with the directory replica from its disk, and returns when
// this node's view lists it. If the folder is an old copy or the replica was dropped, the node
// joins with a new replica instead.
func (j *Joiner) resume(ctx context.Context, self replica.Identity) error {
	if err := j.comparer.AwaitFirstRound(ctx); err != nil {
		return fmt.Errorf("come back: %w", err)
	}
	j.awaitOwnElection(ctx)
	for !j.local.RolledBack() {
		err := j.registerOnce(ctx, self)
		switch {
		case errors.Is(err, errRolledBack), errors.Is(err, replicas.ErrReplicaLeft):
			return j.joinWithNewReplica(ctx, err)
		case errors.Is(err, ErrRemoved):
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, registerRetryDelay)
		seen := j.local.Views.Await(attempt, j.local.IsRegisteredIn)
		cancel()
		j.restartIfParked(self)
		switch {
		case seen == nil:
			return nil
		case ctx.Err() != nil:
			return fmt.Errorf("come back: %w", errors.Join(err, ctx.Err()))
		}
	}
	return j.discardOldFolder(ctx, self)
}

// awaitOwnElection waits for the directory replica of a node without peers to lead, which takes milliseconds. An attempt
// to register before that would fail, and cost registerRetryDelay.
func (j *Joiner) awaitOwnElection(ctx context.Context) {
	m := j.groups.Dir.Member()
	if m == nil || len(j.PeerAddrs()) > 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, registerRetryDelay)
	defer cancel()
	_ = m.Replica.AwaitLead(ctx) // resume deals with a replica that does not lead
}

// discardOldFolder keeps this stopped node out of the directory until the nodes with current
// folders have a majority. Then it joins them with new replicas.
func (j *Joiner) discardOldFolder(ctx context.Context, self replica.Identity) error {
	j.groups.StopMember(j.groups.Dir)
	boot, err := j.comparer.AwaitRejoin(ctx)
	if err != nil {
		return err
	}
	j.registeredBoot.Store(boot)
	if err := j.replicas.SetAside(self.ID, errRolledBack); err != nil {
		return err
	}
	return j.joinWithNewReplica(ctx, errRolledBack)
}

// restartIfParked restarts the local directory replica if it was parked with an intact log, for
// example because the disk was full for a moment. The reconciler, which would do that, runs only
// after the node has registered.
func (j *Joiner) restartIfParked(self replica.Identity) {
	g := j.groups.Dir
	if m := g.Member(); m != nil {
		if m.InService() || m.Store == nil || m.Replica.Retired() != nil {
			return
		}
		j.groups.StopMember(g)
		j.replicas.UnmarkUsed(self.ID)
	}
	m, err := j.replicas.StartMember(g, self, false)
	if err != nil {
		j.groups.LogFailure(g, "replica not started again", err)
		return
	}
	j.groups.SetMember(g, m)
}

// registerOnce makes one attempt to register this incarnation: locally if this node leads the
// directory, and otherwise at each other node in turn.
func (j *Joiner) registerOnce(ctx context.Context, self replica.Identity) error {
	if m, _ := j.groups.Dir.Lead(); m != nil {
		// The timeout matters if this node loses the leadership meanwhile. The next leader ignores an
		// unregistered incarnation, so the node must then send a join request.
		ctx, cancel := context.WithTimeout(ctx, joinTimeout)
		defer cancel()
		req := j.joinRequest(self)
		own, err := j.net.NodeInfo()
		if err != nil {
			return err
		}
		return j.admitter.register(ctx, &req, own.Key)
	}
	var errs []error
	for _, addr := range j.PeerAddrs() {
		err := j.RequestJoinAt(ctx, addr, self)
		if err == nil {
			return nil
		}
		if reasonOf(err) != wire.NoReason {
			return err
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// joinWithNewReplica discards the local directory replica, and joins with a new one.
func (j *Joiner) joinWithNewReplica(ctx context.Context, reason error) error {
	j.local.Logger.Log(ctx, replicas.LogLevelFor(slog.LevelWarn, reason), "this node begins anew", "error", reason)
	if errors.Is(reason, errRolledBack) {
		if err := j.replicas.RetireShards(reason); err != nil {
			return err // the boot number is not raised yet, so the next start detects the rollback too
		}
		boot, err := j.local.Config.Disk.Raise(j.registeredBoot.Load())
		if err != nil {
			return fmt.Errorf("count the start: %w", err)
		}
		j.local.SetBoot(boot)
		j.net.SetBoot(boot)
	}
	j.replicas.DestroyMember(j.groups.Dir, reason)
	j.local.DiskView.Store(nil)
	j.local.NoteInHistory(func(h *local.History) { h.Since = local.NotJoined })
	if errors.Is(reason, errRolledBack) {
		j.local.Views.Reset()
		j.comparer.ResetRejoin()
		j.local.NoteInHistory(func(h *local.History) {
			*h = *local.NewHistory(local.NotJoined)
			h.Begin(j.local.Incarnation, j.local.Boot())
		})
	}
	self, err := local.NewIdentity(j.local.Config.Rand)
	if err != nil {
		return err
	}
	m, err := j.replicas.StartMember(j.groups.Dir, self, false)
	if err != nil {
		return err
	}
	j.groups.SetMember(j.groups.Dir, m)
	j.noDirectoryLog.Store(true)
	return j.join(ctx, self)
}

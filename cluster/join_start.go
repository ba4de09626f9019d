package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// startDirectory starts the local directory replica. kept means that it resumes from a log on disk.
func (j *joiner) startDirectory() (m *member, kept bool, err error) {
	self, kept, err := j.replicas.directoryIdentity()
	if err != nil {
		return nil, false, err
	}
	if err := j.replicas.stampShards(); err != nil {
		return nil, false, err
	}
	m, err = j.replicas.startMember(j.dir, self, j.isFounder())
	if kept && errors.Is(err, wal.ErrDamaged) {
		m, err = j.replicas.replaceDamaged(&self, err)
		kept = false
	}
	if err != nil {
		return nil, false, err
	}
	j.setMember(j.dir, m)
	j.noDirectoryLog.Store(!kept && !j.isFounder())
	if kept {
		j.diskReplicaID = self.ID
	}
	j.noteInHistory(func(h *folderHistory) {
		if !kept {
			h.Since = notJoined
		} else if len(h.Incarnations) == 0 {
			h.Since = j.latestView().Epoch
		}
		h.begin(j.life, j.boot())
	})
	return m, kept, nil
}

// foundOrJoin founds the cluster, returns to it, or joins it. m is the local directory replica.
func (j *joiner) foundOrJoin(ctx context.Context, m *member, kept bool) error {
	switch {
	case j.isFounder():
		return j.bootstrap(ctx, m)
	case kept || j.rolledBack():
		return j.resume(ctx, m.self)
	}
	err := j.join(ctx, m.self)
	if errors.Is(err, errRolledBack) {
		return j.joinWithNewReplica(ctx, err)
	}
	return err
}

// bootstrap proposes the first command of a new cluster, which lists this node and its replicas.
func (j *joiner) bootstrap(ctx context.Context, m *member) error {
	founded := func(self replica.Identity) directory.GroupInfo {
		return directory.GroupInfo{Generation: j.cfg.Generation, Replicas: []directory.ReplicaInfo{
			{ID: self.ID, Address: self.Addr, Node: j.cfg.Node, Incarnation: j.life, State: directory.Voter}}}
	}
	durable := founded(m.self)
	durable.Replicas[0].Durable = j.cfg.Disk != nil
	kept := j.cfg.Disk != nil && (&directory.View{Settings: j.cfg.Settings}).StoresOnDisk(directory.ShardGroup(0))
	shards := make([]directory.ShardInfo, j.cfg.Shards)
	for i := range shards {
		self, err := newIdentity(j.cfg.Rand)
		if err != nil {
			return err
		}
		shards[i] = directory.ShardInfo{ID: cloakroom.ShardID(i), GroupInfo: founded(self)}
		shards[i].Replicas[0].Durable = kept
	}
	node := directory.NodeInfo{Name: j.cfg.Node, Incarnation: j.life}
	if !j.alone() {
		var err error
		if node, err = j.cfg.Network.nodeInfo(node, j.net.Addr()); err != nil {
			return err
		}
	}
	if err := m.replica.AwaitLead(ctx); err != nil {
		return err
	}
	if term, ok := m.replica.Lead(); ok {
		m.table.Bootstrap(term) // the only voter: there was no earlier leader
	}
	return j.dirClient.Order(ctx, &directory.Command{Init: &directory.Init{
		ClusterID: j.cfg.ClusterID, Settings: j.cfg.Settings,
		Nodes: []directory.NodeInfo{node}, Directory: durable, Shards: shards}})
}

// registerRetryDelay is the pause between a returning node's attempts to register.
const registerRetryDelay = 250 * time.Millisecond

// resume registers this incarnation with the directory replica from its disk, and returns when
// this node's view lists it. If the folder is an old copy or the replica was dropped, the node
// joins with a new replica instead.
func (j *joiner) resume(ctx context.Context, self replica.Identity) error {
	if err := j.comparer.awaitFirstRound(ctx); err != nil {
		return fmt.Errorf("come back: %w", err)
	}
	for !j.rolledBack() {
		err := j.registerOnce(ctx, self)
		switch {
		case errors.Is(err, errRolledBack), errors.Is(err, errReplicaLeft):
			return j.joinWithNewReplica(ctx, err)
		case errors.Is(err, ErrRemoved):
			return err
		}
		attempt, cancel := context.WithTimeout(ctx, registerRetryDelay)
		seen := j.views.await(attempt, j.isRegisteredIn)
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

// discardOldFolder keeps this stopped node out of the directory until the nodes with current
// folders have a majority. Then it joins them with new replicas.
func (j *joiner) discardOldFolder(ctx context.Context, self replica.Identity) error {
	j.stopMember(j.dir)
	boot, err := j.comparer.awaitRejoin(ctx)
	if err != nil {
		return err
	}
	j.registeredBoot.Store(boot)
	if err := j.replicas.setAside(self.ID, errRolledBack); err != nil {
		return err
	}
	return j.joinWithNewReplica(ctx, errRolledBack)
}

// restartIfParked restarts the local directory replica if it was parked with an intact log, for
// example because the disk was full for a moment. The reconciler, which would do that, runs only
// after the node has registered.
func (j *joiner) restartIfParked(self replica.Identity) {
	g := j.dir
	if m := g.member.Load(); m != nil {
		if m.inService() || m.store == nil || m.replica.Retired() != nil {
			return
		}
		j.stopMember(g)
		j.replicas.unmarkUsed(self.ID)
	}
	m, err := j.replicas.startMember(g, self, false)
	if err != nil {
		j.logFailure(g, "replica not started again", err)
		return
	}
	j.setMember(g, m)
}

// registerOnce makes one attempt to register this incarnation: locally if this node leads the
// directory, and otherwise at each other node in turn.
func (j *joiner) registerOnce(ctx context.Context, self replica.Identity) error {
	if m, _ := j.dir.lead(); m != nil {
		// The timeout matters if this node loses the leadership meanwhile. The next leader ignores an
		// unregistered incarnation, so the node must then send a join request.
		ctx, cancel := context.WithTimeout(ctx, joinTimeout)
		defer cancel()
		req := j.joinRequest(self)
		own, err := j.cfg.Network.nodeInfo(directory.NodeInfo{}, "")
		if err != nil {
			return err
		}
		return j.admitter.register(ctx, &req, own.Key)
	}
	var errs []error
	for _, addr := range j.peerAddrs() {
		err := j.requestJoinAt(ctx, addr, self)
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
func (j *joiner) joinWithNewReplica(ctx context.Context, reason error) error {
	j.cfg.Logger.Log(ctx, logLevelFor(slog.LevelWarn, reason), "this node begins anew", "error", reason)
	if errors.Is(reason, errRolledBack) {
		if err := j.cfg.Disk.retireShards(reason); err != nil {
			return err // the boot number is not raised yet, so the next start detects the rollback too
		}
		boot, err := j.cfg.Disk.Raise(j.registeredBoot.Load())
		if err != nil {
			return fmt.Errorf("count the start: %w", err)
		}
		j.bootNumber.Store(boot)
		j.net.SetBoot(boot)
	}
	j.replicas.destroyMember(j.dir, reason)
	j.diskView.Store(nil)
	if errors.Is(reason, errRolledBack) {
		j.views.reset()
		j.comparer.rejoinAbove.Store(0)
		j.noteInHistory(func(h *folderHistory) {
			*h = folderHistory{Format: historyFormat, Since: notJoined}
			h.begin(j.life, j.boot())
		})
	}
	self, err := newIdentity(j.cfg.Rand)
	if err != nil {
		return err
	}
	m, err := j.replicas.startMember(j.dir, self, false)
	if err != nil {
		return err
	}
	j.setMember(j.dir, m)
	j.noDirectoryLog.Store(true)
	return j.join(ctx, self)
}

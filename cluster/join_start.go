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

// startDirectory starts this node's replica of the directory. kept says that it goes on
// from a log on disk.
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
		} else if len(h.Lives) == 0 {
			h.Since = j.latestView().Epoch
		}
		h.begin(j.life, j.boot())
	})
	return m, kept, nil
}

// arrive founds the cluster, comes back to it, or joins it. m is this node's replica of the
// directory.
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

// found writes the first command of a new cluster: who is there.
func (j *joiner) bootstrap(ctx context.Context, m *member) error {
	founded := func(self replica.Identity) directory.GroupInfo {
		return directory.GroupInfo{Generation: j.cfg.Generation, Replicas: []directory.ReplicaInfo{
			{ID: self.ID, Address: self.Addr, Node: j.cfg.Node, Life: j.life, State: directory.Voter}}}
	}
	durable := founded(m.self)
	durable.Replicas[0].Durable = j.cfg.Disk != nil
	kept := j.cfg.Disk != nil && (&directory.View{Settings: j.cfg.Settings}).Keeps(directory.ShardGroup(0))
	shards := make([]directory.ShardInfo, j.cfg.Shards)
	for i := range shards {
		self, err := newIdentity(j.cfg.Rand)
		if err != nil {
			return err
		}
		shards[i] = directory.ShardInfo{ID: cloakroom.ShardID(i), GroupInfo: founded(self)}
		shards[i].Replicas[0].Durable = kept
	}
	node := directory.NodeInfo{Name: j.cfg.Node, Life: j.life}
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
		m.table.Found(term) // it is the one voter: nobody else ever led
	}
	return j.dirClient.Order(ctx, &directory.Command{Init: &directory.Init{
		ClusterID: j.cfg.ClusterID, Settings: j.cfg.Settings,
		Nodes: []directory.NodeInfo{node}, Directory: durable, Shards: shards}})
}

// registerRetryDelay lies between two tries to be registered.
const registerRetryDelay = 250 * time.Millisecond

// startFromDisk has this life of a node registered whose replica of the directory
// was kept, and returns when its own view shows it. Where the cluster knows
// better than the folder, a new replica takes the place of the one kept.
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

// discardOldFolder keeps this stopped node out of the directory until the nodes with current folders
// have a majority. Then it joins them with new replicas.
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

// restartIfParked starts this node's replica of the directory again if it was parked with a
// sound log: its disk may have been full for a moment. Until the node has come back
// nobody else looks after it.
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

// report asks once, here or at each of the others, for this life to be
// registered.
func (j *joiner) registerOnce(ctx context.Context, self replica.Identity) error {
	if m, _ := j.dir.lead(); m != nil {
		// Should it lose its lead meanwhile, the next one would not listen to a life that
		// nobody has registered: then this node has to knock.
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

// joinWithNewReplica gives up the replica that was kept, and joins with a new one.
func (j *joiner) joinWithNewReplica(ctx context.Context, reason error) error {
	j.cfg.Logger.Log(ctx, logLevelFor(slog.LevelWarn, reason), "this node begins anew", "error", reason)
	if errors.Is(reason, errRolledBack) {
		if err := j.cfg.Disk.retireShards(reason); err != nil {
			return err // before the start is counted: the next one must find it as well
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

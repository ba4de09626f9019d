package cluster

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"cloakroom/cluster/directory"
)

// A disk that is restored from a copy has lost votes and writes, but looks consistent. To detect
// that, each node reports to the directory the position of each shard log, and a growing boot
// number that stands for the position of the directory's own log.

const (
	// bootRaiseInterval is how often an idle node raises its boot number.
	bootRaiseInterval = time.Minute
	// bootRaiseTicks is how often a node raises it while its shards store writes. Each raise
	// publishes a new view on every node.
	bootRaiseTicks = 2
	// bootStride is the size of a raise. A start adds only one, so an old copy cannot catch up by
	// restarting repeatedly.
	bootStride = 10_000
)

// diskReporter holds the state of reportLoop.
type diskReporter struct {
	diskManager     *diskManager
	term, decisions uint64 // of the local directory replica, at the last raise
	raisedAt        int64  // tick of the last raise
	wrote           bool   // a shard has stored a write since then
}

// reportLoop reports the state of this node's disk to the directory once a second, until the
// cluster closes.
func (dm *diskManager) reportLoop() {
	w := diskReporter{diskManager: dm}
	for failures := 0; dm.awaitTick(); {
		if dm.Directory().Settings.Level == 0 {
			continue // the first release knows neither command
		}
		err := errors.Join(w.reportPositions(dm.ctx), w.raiseBootIfDue(dm.ctx))
		if err == nil {
			failures = 0
		} else if failures++; failures == warnAfter && dm.ctx.Err() == nil {
			dm.cfg.Logger.Warn("cannot report this disk's progress to the cluster: until that works, the cluster would not notice if an older copy replaced the disk", "error", err)
		}
	}
}

// reportPositions reports the replicas whose position has changed, and those whose files are gone.
func (w *diskReporter) reportPositions(ctx context.Context) error {
	ja := w.diskManager
	dir, shards := ja.dir.member.Load(), ja.shards.Load()
	if dir == nil || shards == nil {
		return nil
	}
	noted := dir.dirState.Holdings()
	cmd := directory.NotePositions{Node: ja.cfg.Node, Incarnation: ja.life, At: ja.cfg.Clock.Now().UnixMilli(),
		Positions: make(map[string]directory.Position), Gone: ja.removedReplicas(dir.dirState)}
	for _, s := range *shards {
		m := s.member.Load()
		if m == nil || !m.inService() {
			continue
		}
		was, listed := noted[m.self.ID]
		now := was.Position
		if m.lease.Until() > ja.uptime() { // without a lease it may still be catching up
			now.Subjects, _, _ = ja.count(s)
		}
		if m.store != nil {
			now.Term, now.Index, now.Forgotten = m.replica.Term(), m.replica.AppliedIndex(), m.replica.Forgotten()
		}
		if listed && was.With(now) != was.Position {
			cmd.Positions[m.self.ID] = now
		}
	}
	if len(cmd.Positions)+len(cmd.Gone) == 0 {
		return nil
	}
	return ja.dirClient.orderWithTimeout(ctx, &directory.Command{NotePositions: &cmd})
}

// removedReplicas returns this node's replicas that have left their group and whose folders are gone.
func (dm *diskManager) removedReplicas(dirState *directory.Machine) (ids []string) {
	for id, h := range dirState.Holdings() {
		if _, _, listed := dirState.Load().Replica(id); listed || h.Node != dm.cfg.Node || h.Orphan {
			continue
		}
		if _, err := dm.cfg.Disk.FS.Stat(dm.cfg.Disk.folderOf(directory.ShardGroup(h.Shard), id)); errors.Is(err, fs.ErrNotExist) {
			ids = append(ids, id)
		}
	}
	return ids
}

// raiseBootIfDue raises the boot number after each decision or election of the directory, after
// writes to shards on disk, and otherwise every bootRaiseInterval.
func (w *diskReporter) raiseBootIfDue(ctx context.Context) error {
	ja := w.diskManager
	m := ja.dir.member.Load()
	if m == nil || len(ja.Directory().Nodes) == 1 {
		return nil // a single node's directory would be restored together with its disk
	}
	term, decisions, now := m.replica.Term(), m.dirState.Decisions(), ja.tickCount.Load()
	step := int64(bootRaiseInterval / tickInterval)
	if w.wrote = ja.wrote.Swap(false) || w.wrote; w.wrote && ja.Directory().Settings.RecoveryMode == directory.Continuous {
		step = bootRaiseTicks
	}
	if term == w.term && decisions == w.decisions && now-w.raisedAt < step {
		return nil
	}
	if err := ja.raiseBoot(ctx, m); err != nil {
		return err
	}
	w.wrote = false
	w.term, w.decisions, w.raisedAt = term, decisions, now
	return nil
}

// raiseBoot raises this node's boot number, first in its folder and then in the directory.
// The logs keep recording the number with which the node started.
func (dm *diskManager) raiseBoot(ctx context.Context, m *member) error {
	info, _ := dm.Directory().Node(dm.cfg.Node)
	boot := max(info.Boot, dm.boot()) + bootStride
	if err := dm.cfg.Disk.Count(boot); err != nil {
		return err
	}
	err := dm.changeHistory(func(h *folderHistory) {
		h.Incarnations[len(h.Incarnations)-1].Last = max(h.boot(), boot)
		if len(activeNodesExcept(dm.Directory(), nil)) > 1 { // a single node may start from any backup
			h.Directory = logPosition{Replica: m.self.ID, Term: m.replica.Term(), Index: m.replica.AppliedIndex()}
		}
	})
	if err != nil || dm.rolledBack() {
		return err
	}
	dm.net.SetBoot(boot)
	return dm.dirClient.orderWithTimeout(ctx, &directory.Command{RaiseBoot: &directory.RaiseBoot{Node: dm.cfg.Node, Incarnation: dm.life, Boot: boot}})
}

package cluster

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"cloakroom/cluster/directory"
)

// A disk that is put back from a copy has forgotten votes and writes, and agrees with
// itself. So the directory is its witness: it keeps how far each log of a shard has come,
// and a number that stands for the log of the directory itself.

const (
	// bootRaiseInterval is how often a node counts on although the directory decides nothing.
	bootRaiseInterval = time.Minute
	// bootRaiseTicks is how often it counts while its shards store writes. Each count is a new
	// view for every node.
	bootRaiseTicks = 2
	// bootStride is how far it counts. A start counts by one, so an old copy does not
	// catch up by being started again and again.
	bootStride = 10_000
)

// witness remembers what the directory was last told of this node's disk.
type diskReporter struct {
	diskManager     *diskManager
	term, decisions uint64 // of this node's replica of the directory, at the last count
	raisedAt        int64  // tick
	wrote           bool   // since then
}

// reportLoop keeps the directory within a second of this node's disk, until the cluster
// closes.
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

// reportPositions tells of the replicas that have changed, and of those whose files are gone.
func (w *diskReporter) reportPositions(ctx context.Context) error {
	ja := w.diskManager
	dir, shards := ja.dir.member.Load(), ja.shards.Load()
	if dir == nil || shards == nil {
		return nil
	}
	noted := dir.dirState.Holdings()
	cmd := directory.NotePositions{Node: ja.cfg.Node, Life: ja.life, At: ja.cfg.Clock.Now().UnixMilli(),
		Positions: make(map[string]directory.Position), Gone: ja.removedReplicas(dir.dirState)}
	for _, s := range *shards {
		m := s.member.Load()
		if m == nil || !m.inService() {
			continue
		}
		was, listed := noted[m.self.ID]
		now := was.Position
		if m.lease.Until() > ja.uptime() { // else it may be catching up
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

// removedReplicas returns this node's replicas that have left and whose folders are gone.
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

// count raises the boot number after each decision or election of the directory, after
// writes to shards on disk, and after bootRaiseInterval.
func (w *diskReporter) raiseBootIfDue(ctx context.Context) error {
	ja := w.diskManager
	m := ja.dir.member.Load()
	if m == nil || len(ja.Directory().Nodes) == 1 {
		return nil // one disk is no witness of itself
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
// Logs go on noting the number of the start.
func (dm *diskManager) raiseBoot(ctx context.Context, m *member) error {
	info, _ := dm.Directory().Node(dm.cfg.Node)
	boot := max(info.Boot, dm.boot()) + bootStride
	if err := dm.cfg.Disk.Count(boot); err != nil {
		return err
	}
	err := dm.changeHistory(func(h *folderHistory) {
		h.Lives[len(h.Lives)-1].Last = max(h.boot(), boot)
		if len(activeNodesExcept(dm.Directory(), nil)) > 1 { // a node that is alone may start from any backup
			h.Directory = logPosition{Replica: m.self.ID, Term: m.replica.Term(), Index: m.replica.AppliedIndex()}
		}
	})
	if err != nil || dm.rolledBack() {
		return err
	}
	dm.net.SetBoot(boot)
	return dm.dirClient.orderWithTimeout(ctx, &directory.Command{CountOn: &directory.CountOn{Node: dm.cfg.Node, Life: dm.life, Boot: boot}})
}

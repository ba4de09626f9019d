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
	// countStep is how often a node counts on although the directory decides nothing.
	countStep = time.Minute
	// writeTicks is how often it counts while its shards store writes. Each count is a new
	// view for every node.
	writeTicks = 2
	// countStride is how far it counts. A start counts by one, so an old copy does not
	// catch up by being started again and again.
	countStride = 10_000
)

// witness remembers what the directory was last told of this node's disk.
type witness struct {
	janitor         *janitor
	term, decisions uint64 // of this node's replica of the directory, at the last count
	counted         int64  // tick
	wrote           bool   // since then
}

// tellOfDisk keeps the directory within a second of this node's disk, until the cluster
// closes.
func (ja *janitor) tellOfDisk() {
	w := witness{janitor: ja}
	for failures := 0; ja.awaitTick(); {
		if ja.Directory().Settings.Level == 0 {
			continue // the first release knows neither command
		}
		err := errors.Join(w.notePositions(ja.ctx), w.count(ja.ctx))
		if err == nil {
			failures = 0
		} else if failures++; failures == toldAfter && ja.ctx.Err() == nil {
			ja.cfg.Logger.Warn("cannot report this disk's progress to the cluster: until that works, the cluster would not notice if an older copy replaced the disk", "error", err)
		}
	}
}

// notePositions tells of the replicas that have changed, and of those whose files are gone.
func (w *witness) notePositions(ctx context.Context) error {
	ja := w.janitor
	desk, shards := ja.dir.member.Load(), ja.shards.Load()
	if desk == nil || shards == nil {
		return nil
	}
	noted := desk.ledger.Holdings()
	cmd := directory.NotePositions{Node: ja.cfg.Node, Life: ja.life, At: ja.cfg.Clock.Now().UnixMilli(),
		Positions: make(map[string]directory.Position), Gone: ja.goneOf(desk.ledger)}
	for _, s := range *shards {
		m := s.member.Load()
		if m == nil || !m.serves() {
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
	return ja.registrar.step(ctx, &directory.Command{NotePositions: &cmd})
}

// goneOf returns this node's replicas that have left and whose folders are gone.
func (ja *janitor) goneOf(ledger *directory.Machine) (ids []string) {
	for id, h := range ledger.Holdings() {
		if _, _, listed := ledger.Load().Replica(id); listed || h.Node != ja.cfg.Node || h.Orphan {
			continue
		}
		if _, err := ja.cfg.Disk.FS.Stat(ja.cfg.Disk.folderOf(directory.ShardGroup(h.Shard), id)); errors.Is(err, fs.ErrNotExist) {
			ids = append(ids, id)
		}
	}
	return ids
}

// count raises the boot number after each decision or election of the directory, after
// writes to shards on disk, and after countStep.
func (w *witness) count(ctx context.Context) error {
	ja := w.janitor
	m := ja.dir.member.Load()
	if m == nil || len(ja.Directory().Nodes) == 1 {
		return nil // one disk is no witness of itself
	}
	term, decisions, now := m.replica.Term(), m.ledger.Decisions(), ja.ticked.Load()
	step := int64(countStep / timeStep)
	if w.wrote = ja.wrote.Swap(false) || w.wrote; w.wrote && ja.Directory().Settings.RecoveryMode == directory.Continuous {
		step = writeTicks
	}
	if term == w.term && decisions == w.decisions && now-w.counted < step {
		return nil
	}
	if err := ja.countOn(ctx, m); err != nil {
		return err
	}
	w.wrote = false
	w.term, w.decisions, w.counted = term, decisions, now
	return nil
}

// countOn raises this node's boot number, first in its folder and then in the directory.
// Logs go on noting the number of the start.
func (ja *janitor) countOn(ctx context.Context, m *member) error {
	info, _ := ja.Directory().Node(ja.cfg.Node)
	boot := max(info.Boot, ja.boot()) + countStride
	if err := ja.cfg.Disk.Count(boot); err != nil {
		return err
	}
	err := ja.changeHistory(func(h *folderHistory) {
		h.Lives[len(h.Lives)-1].Last = max(h.boot(), boot)
		if len(seatedBut(ja.Directory(), nil)) > 1 { // a node that is alone may start from any backup
			h.Directory = logPosition{Replica: m.self.ID, Term: m.replica.Term(), Index: m.replica.AppliedIndex()}
		}
	})
	if err != nil || ja.rolledBack() {
		return err
	}
	ja.net.SetBoot(boot)
	return ja.registrar.step(ctx, &directory.Command{CountOn: &directory.CountOn{Node: ja.cfg.Node, Life: ja.life, Boot: boot}})
}

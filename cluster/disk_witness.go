package cluster

import (
	"context"
	"errors"
	"io/fs"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
)

// A disk that is put back from a copy has forgotten votes and writes, and agrees with
// itself. So the directory is its witness: it keeps how far each log of a shard has come,
// and a number that stands for the log of the directory itself.

const (
	// countStep is how often a node counts on although the directory decides nothing.
	countStep = time.Minute
	// countStride is how far it counts. A start counts by one, so an old copy does not
	// catch up by being started again and again.
	countStride = 10_000
)

// witness remembers what the directory was last told of this node's disk.
type witness struct {
	c               *Cluster
	term, decisions uint64 // of this node's replica of the directory, at the last count
	counted         int64  // tick
}

// tellOfDisk keeps the directory within a second of this node's disk, until the cluster
// closes.
func (c *Cluster) tellOfDisk() {
	w := witness{c: c}
	for failures := 0; c.awaitTick(); {
		if c.Directory().Settings.Level == 0 {
			continue // the first release knows neither command
		}
		err := errors.Join(w.notePositions(c.ctx), w.count(c.ctx))
		if err == nil {
			failures = 0
		} else if failures++; failures == toldAfter && c.ctx.Err() == nil {
			c.cfg.Logger.Warn("the directory does not hear how far this node's disk has come: until it does, a copy of the disk can pass for the disk", "error", err)
		}
	}
}

// toldAfter is how many tries in a row must fail before the log says so. An election
// costs a few.
const toldAfter = 10

// notePositions tells of the replicas that have changed, and of those whose files are gone.
func (w *witness) notePositions(ctx context.Context) error {
	c := w.c
	desk, shards := c.desk.member.Load(), c.shards.Load()
	if desk == nil || shards == nil {
		return nil
	}
	noted := desk.ledger.Holdings()
	cmd := directory.NotePositions{Node: c.cfg.Node, Life: c.life, At: c.cfg.Clock.Now().UnixMilli(),
		Positions: make(map[string]directory.Position), Gone: c.goneOf(desk.ledger)}
	for _, s := range *shards {
		m := s.member.Load()
		if m == nil || !m.serves() {
			continue
		}
		was, listed := noted[m.self.ID]
		now := was.Position
		if m.lease.Until() > c.uptime() { // else it may be catching up
			now.Subjects, _, _ = c.count(s)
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
	return c.step(ctx, &directory.Command{NotePositions: &cmd})
}

// goneOf returns this node's replicas that have left and whose folders are gone.
func (c *Cluster) goneOf(ledger *directory.Machine) (ids []string) {
	for id, h := range ledger.Holdings() {
		if _, _, listed := ledger.Load().Replica(id); listed || h.Node != c.cfg.Node || h.Orphan {
			continue
		}
		if _, err := c.cfg.Disk.FS.Stat(c.cfg.Disk.folderOf(directory.ShardGroup(h.Shard), id)); errors.Is(err, fs.ErrNotExist) {
			ids = append(ids, id)
		}
	}
	return ids
}

// count counts on if the directory has decided or elected since, or it is time to.
func (w *witness) count(ctx context.Context) error {
	c := w.c
	m := c.desk.member.Load()
	if m == nil || len(c.Directory().Nodes) == 1 {
		return nil // one disk is no witness of itself
	}
	term, decisions, now := m.replica.Term(), m.ledger.Decisions(), c.ticked.Load()
	if term == w.term && decisions == w.decisions && now-w.counted < int64(countStep/timeStep) {
		return nil
	}
	if err := c.countOn(ctx); err != nil {
		return err
	}
	w.term, w.decisions, w.counted = term, decisions, now
	return nil
}

// countOn raises this node's boot number, first in its folder and then in the directory.
// Logs go on noting the number of the start.
func (c *Cluster) countOn(ctx context.Context) error {
	info, _ := c.Directory().Node(c.cfg.Node)
	boot := max(info.Boot, c.boot()) + countStride
	if err := c.cfg.Disk.Count(boot); err != nil {
		return err
	}
	c.net.SetBoot(boot)
	return c.step(ctx, &directory.Command{CountOn: &directory.CountOn{Node: c.cfg.Node, Life: c.life, Boot: boot}})
}

// witnessed returns how far the log of a shard's replica must reach. The directory takes
// positions from the registered life only, so all that former lives told is here by now.
func (c *Cluster) witnessed(replica string) wal.Reach {
	m := c.desk.member.Load()
	if m == nil {
		return wal.Reach{}
	}
	noted := m.ledger.Holdings()[replica]
	return wal.Reach{Term: noted.Term, Index: noted.Index}
}

package cluster

import (
	"context"
	"errors"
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
	for failures := 0; ; {
		select {
		case <-c.ticks.Wait():
		case <-c.ctx.Done():
			return
		}
		if view := c.Directory(); view.Settings.Level == 0 || len(view.Nodes) == 1 {
			continue // the first release knows neither command, and one disk is no witness of itself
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

// notePositions tells how far the logs of shards have come, if they have moved.
func (w *witness) notePositions(ctx context.Context) error {
	c := w.c
	desk, shards := c.desk.member.Load(), c.shards.Load()
	if desk == nil || shards == nil {
		return nil
	}
	moved := make(map[string]directory.Position)
	for _, s := range *shards {
		m := s.member.Load()
		if m == nil || m.store == nil || !m.serves() {
			continue
		}
		now, noted := directory.Position{Term: m.replica.Term(), Index: m.replica.AppliedIndex()}, desk.ledger.Position(m.self.ID)
		if now.Term > noted.Term || now.Index > noted.Index {
			moved[m.self.ID] = now
		}
	}
	if len(moved) == 0 {
		return nil
	}
	return c.step(ctx, &directory.Command{NotePositions: &directory.NotePositions{Node: c.cfg.Node, Life: c.life, Positions: moved}})
}

// count counts on if the directory has decided or elected since, or it is time to.
func (w *witness) count(ctx context.Context) error {
	c := w.c
	m := c.desk.member.Load()
	if m == nil {
		return nil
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
	return wal.Reach(m.ledger.Position(replica))
}

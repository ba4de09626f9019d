package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// LeasesLeft returns how long the nodes that a plan calls gone may still answer by a lease,
// if they are only cut off.
func (c *Cluster) LeasesLeft(p *Plan) (left time.Duration) {
	length := viewLeases * time.Duration(p.view.Settings.LeaseMillis) * time.Millisecond
	for i := range p.view.Nodes {
		n := &p.view.Nodes[i]
		holds := slices.ContainsFunc(p.Shards, func(f Finding) bool {
			return slices.ContainsFunc(p.view.Shards[f.Shard].Replicas, func(r directory.ReplicaInfo) bool { return r.Node == n.Name })
		})
		if !slices.Contains(p.order.Gone, n.Name) && (n.Seated() || !holds) {
			continue
		}
		silent := c.uptime() - c.opened
		if since, heard := c.SilentFor(n.Name, n.LastLife()); heard {
			silent = since - 2*timeStep
		}
		left = max(left, length-silent)
	}
	return left
}

// Recover carries out a plan. It waits until the leases of those who are gone are over, looks
// at everything once more, and returns when each shard that has a copy is about to go on.
func (c *Cluster) Recover(ctx context.Context, said *Plan) error {
	if err := c.waitUntil(ctx, c.uptime()+c.LeasesLeft(said)); err != nil {
		return err
	}
	p, err := c.PlanRecovery(ctx, said.order)
	if err != nil {
		return err
	}
	if !p.same(said) || c.LeasesLeft(p) > 2*timeStep {
		return refusal("things have changed since the plan was shown, and nothing was done: begin again")
	}
	if p.Alone {
		return c.atDesk(ctx, func() error { return c.goOnAlone(p) })
	}
	if err := c.reviveAll(p, p.view, func(cmd *directory.Command) error { return c.step(ctx, cmd) }); err != nil {
		return err
	}
	for _, name := range p.order.Gone {
		if err := c.step(ctx, &directory.Command{RemoveNode: &directory.RemoveNode{Name: name, Dead: true}}); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

// reviveAll has each shard of a plan go on that has a copy. Nobody can know that one copy has
// all that the others acknowledged, so each has a loss to be accepted.
func (c *Cluster) reviveAll(p *Plan, view *directory.View, order func(*directory.Command) error) error {
	for i := range p.Shards {
		f := &p.Shards[i]
		if f.Copy.Replica == "" {
			continue
		}
		cmd, err := c.revival(view, f, &directory.Loss{Had: f.Had, Kept: int(f.Copy.Subjects)})
		if err == nil {
			err = order(cmd)
		}
		if err != nil {
			return fmt.Errorf("recover shard %d: %w", f.Shard, err)
		}
	}
	return nil
}

// atDesk has the goroutine that looks after this node's replica of the directory do
// something.
func (c *Cluster) atDesk(ctx context.Context, do func() error) error {
	done := make(chan error, 1)
	select {
	case c.desk.errands <- func() error { err := do(); done <- err; return err }:
		return <-done
	case <-ctx.Done():
		return ctx.Err()
	case <-c.ctx.Done():
		return errClosing
	}
}

// unlessRecovered runs what brings this node into its cluster, until that is done or a
// recovery makes it needless.
func (c *Cluster) unlessRecovered(ctx context.Context, enter func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	entered := make(chan error, 1)
	c.busy.Go(func() { entered <- enter(ctx) }) // ends with ctx
	instead := func() error { return ErrSuperseded }
	select {
	case err := <-entered:
		return err
	case instead = <-c.desk.errands:
	case <-c.superseded.Done():
	}
	cancel()
	<-entered
	return instead()
}

// goOnAlone makes a new log of the directory whose one voter is here. Whatever a crash leaves
// of that, a second recovery finds either the old log or the new one.
func (c *Cluster) goOnAlone(p *Plan) error {
	self, err := newIdentity(c.cfg.Rand)
	if err != nil {
		return err
	}
	index, err := c.leaveBehind(p, self)
	if err != nil {
		return err
	}
	if err := c.prepareLevel(p.ledger.Load().Settings.Level); err != nil {
		return err
	}
	d, g := c.cfg.Disk, &c.desk.group
	logs := c.logConfig(g, self)
	home := logs.Dir
	logs.Dir, logs.Signed = home+wal.AsideMark+"new", logs.Sign != nil
	store, err := wal.Create(logs)
	if err != nil {
		return err
	}
	conf := c.replicaConfig(g, self, &directoryMachine{Machine: p.ledger})
	conf.Store, conf.Seed = store, index
	if err := errors.Join(replica.Sow(conf), store.Close()); err != nil {
		return errors.Join(err, wal.Remove(d.FS, logs.Dir))
	}
	c.retire(g)
	if err := c.replaceDirectory(logs.Dir, home); err != nil {
		return err
	}
	m, err := c.startMember(g, self, false)
	if err != nil {
		return err
	}
	c.seat(g, m)
	c.recalled.Store(nil)
	c.cfg.Logger.Warn("the directory goes on from one copy; every other node is removed", "recovery", p.ledger.Load().Lineage.ID.String())
	return nil
}

// leaveBehind makes the plan's directory that of this node alone, with its shards about to go
// on, and returns the index at which it stands.
func (c *Cluster) leaveBehind(p *Plan, self replica.Identity) (index uint64, err error) {
	s := directory.Survivor{At: c.cfg.Clock.Now().UnixMilli(), Seen: c.known().Epoch,
		Replica: directory.ReplicaInfo{ID: self.ID, Address: self.Addr, Node: c.cfg.Node, Life: c.life, State: directory.Voter, Durable: true}}
	if _, err := io.ReadFull(c.cfg.Rand, s.ID[:]); err != nil {
		return 0, fmt.Errorf("draw recovery id: %w", err)
	}
	if s.Node, err = c.cfg.Network.self(directory.NodeInfo{Name: c.cfg.Node, Life: c.life}, c.net.Addr()); err != nil {
		return 0, err
	}
	s.Node.Boot = c.boot()
	if err := p.ledger.GoOnAlone(&s); err != nil {
		return 0, err
	}
	index = p.index + 1
	err = c.reviveAll(p, p.ledger.Load(), func(cmd *directory.Command) error {
		data, err := cmd.Append(nil)
		if err != nil {
			return err
		}
		index++
		result := p.ledger.Apply(index, data)
		return result.Err()
	})
	return index, err
}

// replaceDirectory sets every log of the directory aside, and then gives the new one its name.
func (c *Cluster) replaceDirectory(made, home string) error {
	d := c.cfg.Disk
	entries, err := d.FS.ReadDir(d.Dir)
	for _, entry := range entries {
		if !strings.Contains(entry.Name(), wal.AsideMark) {
			err = errors.Join(err, wal.SetAside(d.FS, filepath.Join(d.Dir, entry.Name()), c.boot()))
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(d.FS.Rename(made, home), d.FS.SyncDir(d.Dir))
}

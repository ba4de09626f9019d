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
	"cloakroom/internal/wait"
)

// LeasesLeft returns how much longer the nodes that a plan treats as gone may answer under a lease,
// if they are only cut off.
func (rc *recoverer) LeasesLeft(p *Plan) (left time.Duration) {
	length := viewLeaseFactor * time.Duration(p.view.Settings.LeaseMillis) * time.Millisecond
	for i := range p.view.Nodes {
		n := &p.view.Nodes[i]
		holds := slices.ContainsFunc(p.Shards, func(f Finding) bool {
			return slices.ContainsFunc(p.view.Shards[f.Shard].Replicas, func(r directory.ReplicaInfo) bool { return r.Node == n.Name })
		})
		if !slices.Contains(p.order.Gone, n.Name) && (n.Active() || !holds) {
			continue
		}
		silent := rc.uptime() - rc.opened
		if since, heard := rc.tracker.SilentFor(n.Name, n.LastIncarnation()); heard {
			silent = since - 2*tickInterval
		}
		left = max(left, length-silent)
	}
	return left
}

// Recover carries out a plan. It waits until the leases of the gone nodes have expired, plans again,
// and fails if the result differs. It returns when each shard that has a copy is about to restart.
func (rc *recoverer) Recover(ctx context.Context, said *Plan) error {
	if err := rc.waitUntil(ctx, rc.uptime()+rc.LeasesLeft(said)); err != nil {
		return err
	}
	p, err := rc.PlanRecovery(ctx, said.order)
	if err != nil {
		return err
	}
	if !p.same(said) || rc.LeasesLeft(p) > 2*tickInterval {
		return stateError("things have changed since the plan was shown, and nothing was done: begin again")
	}
	if p.Alone {
		return rc.runInDirectoryLoop(ctx, func() error { return rc.recoverDirectory(p) })
	}
	if err := rc.reviveAll(p, p.view, func(cmd *directory.Command) error { return rc.dirClient.orderWithTimeout(ctx, cmd) }); err != nil {
		return err
	}
	for _, name := range p.order.Gone {
		if err := rc.dirClient.orderWithTimeout(ctx, &directory.Command{RemoveNode: &directory.RemoveNode{Name: name, Dead: true}}); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

// reviveAll submits a reviveCommand for each shard of the plan that has a copy. One copy may lack
// writes that the others acknowledged, so each shard gets a loss that an operator must accept.
func (rc *recoverer) reviveAll(p *Plan, view *directory.View, order func(*directory.Command) error) error {
	for i := range p.Shards {
		f := &p.Shards[i]
		if f.Copy.Replica == "" {
			continue
		}
		cmd, err := rc.reviveCommand(view, f, &directory.Loss{Had: f.Had, Kept: int(f.Copy.Subjects)})
		if err == nil {
			err = order(cmd)
		}
		if err != nil {
			return fmt.Errorf("recover shard %d: %w", f.Shard, err)
		}
	}
	return nil
}

// recoverDirectory creates a new log of the directory, whose only voter is on this node. After a
// crash at any point, a second recovery finds either the old log or the new one.
func (rc *recoverer) recoverDirectory(p *Plan) error {
	self, err := newIdentity(rc.cfg.Rand)
	if err != nil {
		return err
	}
	index, err := rc.removeOtherNodes(p, self)
	if err != nil {
		return err
	}
	if err := rc.dirClient.prepareLevel(p.dirState.Load().Settings.Level); err != nil {
		return err
	}
	d, g := rc.cfg.Disk, rc.dir
	logs := rc.replicas.logConfig(g, self)
	home := logs.Dir
	logs.Dir, logs.Signed = home+wal.AsideMark+"new", logs.Sign != nil
	store, err := wal.Create(logs)
	if err != nil {
		return err
	}
	conf := rc.replicas.replicaConfig(g, self, &directoryMachine{Machine: p.dirState})
	conf.Store, conf.Seed = store, index
	if err := errors.Join(replica.WriteSeed(conf), store.Close()); err != nil {
		return errors.Join(err, wal.Remove(d.FS, logs.Dir))
	}
	rc.stopMember(g)
	if err := rc.replaceDirectory(logs.Dir, home); err != nil {
		return err
	}
	m, err := rc.replicas.startMember(g, self, false)
	if err != nil {
		return err
	}
	rc.setMember(g, m)
	rc.diskView.Store(nil)
	rc.noteInHistory(func(h *folderHistory) { h.Stopped = nil })
	rc.cfg.Logger.Warn("the directory goes on from one copy; every other node is removed", "recovery", p.dirState.Load().Lineage.ID.String())
	return nil
}

// removeOtherNodes changes the plan's copy of the directory: this node becomes the only member, and
// the shards are revived. It returns the log index of the resulting state.
func (rc *recoverer) removeOtherNodes(p *Plan, self replica.Identity) (index uint64, err error) {
	s := directory.Survivor{At: rc.cfg.Clock.Now().UnixMilli(), Seen: rc.latestView().Epoch,
		Replica: directory.ReplicaInfo{ID: self.ID, Address: self.Addr, Node: rc.cfg.Node, Incarnation: rc.life, State: directory.Voter, Durable: true}}
	if _, err := io.ReadFull(rc.cfg.Rand, s.ID[:]); err != nil {
		return 0, fmt.Errorf("draw recovery id: %w", err)
	}
	if s.Node, err = rc.cfg.Network.nodeInfo(directory.NodeInfo{Name: rc.cfg.Node, Incarnation: rc.life}, rc.net.Addr()); err != nil {
		return 0, err
	}
	s.Node.Boot = rc.boot()
	if err := p.dirState.RecoverAlone(&s); err != nil {
		return 0, err
	}
	index = p.index + 1
	err = rc.reviveAll(p, p.dirState.Load(), func(cmd *directory.Command) error {
		data, err := cmd.Append(nil)
		if err != nil {
			return err
		}
		index++
		result := p.dirState.Apply(index, data)
		return result.Err()
	})
	return index, err
}

// replaceDirectory sets every log of the directory aside, and then renames the folder made to home.
func (rc *recoverer) replaceDirectory(made, home string) error {
	d := rc.cfg.Disk
	entries, err := wal.Folders(d.FS, d.Dir)
	for _, entry := range entries {
		if !strings.Contains(entry.Name(), wal.AsideMark) {
			err = errors.Join(err, wal.SetAside(d.FS, filepath.Join(d.Dir, entry.Name()), rc.boot()))
		}
	}
	if err != nil {
		return err
	}
	return errors.Join(d.FS.Rename(made, home), d.FS.SyncDir(d.Dir))
}

const (
	// announceInterval is the pause between two calls to the nodes that a recovery has removed.
	announceInterval = 5 * time.Second
	// announcePeriod is how long after the recovery the calls continue. Addresses get reused later.
	announcePeriod = 30 * 24 * time.Hour
)

// announceRecoveryLoop dials the nodes that a recovery treated as gone, until the cluster closes.
// A majority that was only cut off learns from the handshake that it has to stop.
func (rc *recoverer) announceRecoveryLoop() {
	for wait.For(rc.ctx, announceInterval) == nil {
		view := rc.Directory()
		for _, address := range view.Lineage.Left {
			taken := slices.ContainsFunc(view.Nodes, func(n directory.NodeInfo) bool { return n.Active() && n.Address == address })
			if !taken && rc.cfg.Clock.Now().Sub(time.UnixMilli(view.Lineage.At)) < announcePeriod {
				rc.net.AnnounceLineage(rc.ctx, address)
			}
		}
	}
}

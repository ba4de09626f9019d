package bootstrap

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
	"cloakroom/internal/wait"
)

// LeasesLeft returns how much longer the gone nodes of a plan may answer under a lease.
func (rc *Recoverer) LeasesLeft(p *Plan) (left time.Duration) {
	length := local.ViewLeaseFactor * time.Duration(p.view.Settings.LeaseMillis) * time.Millisecond
	for i := range p.view.Nodes {
		n := &p.view.Nodes[i]
		holds := slices.ContainsFunc(p.Shards, func(f Finding) bool {
			return slices.ContainsFunc(p.view.Shards[f.Shard].Replicas, func(r directory.ReplicaInfo) bool { return r.Node == n.Name })
		})
		if !slices.Contains(p.order.Gone, n.Name) && (n.Active() || !holds) {
			continue
		}
		silent := rc.local.Uptime() - rc.opened
		if since, heard := rc.net.Tracker.SilentFor(n.Name, n.LastIncarnation()); heard {
			silent = since - 2*local.TickInterval
		}
		left = max(left, length-silent)
	}
	return left
}

// Recover waits out the leases of the gone nodes, plans again, and carries out the new plan if it
// matches the one that the operator saw.
func (rc *Recoverer) Recover(ctx context.Context, said *Plan) error {
	if err := rc.local.WaitUntil(ctx, rc.local.Uptime()+rc.LeasesLeft(said)); err != nil {
		return err
	}
	p, err := rc.Plan(ctx, said.order)
	if err != nil {
		return err
	}
	if !p.same(said) || rc.LeasesLeft(p) > 2*local.TickInterval {
		return stateError("things have changed since the plan was shown, and nothing was done: begin again")
	}
	if p.Alone {
		return rc.runInDirectoryLoop(ctx, func() error { return rc.recoverDirectory(p) })
	}
	if err := rc.reviveAll(p, p.view, func(cmd *directory.Command) error { return rc.dirClient.OrderWithTimeout(ctx, cmd) }); err != nil {
		return err
	}
	for _, name := range p.order.Gone {
		if err := rc.dirClient.OrderWithTimeout(ctx, &directory.Command{RemoveNode: &directory.RemoveNode{Name: name, Dead: true}}); err != nil {
			return fmt.Errorf("remove %s: %w", name, err)
		}
	}
	return nil
}

// reviveAll submits a reviveCommand for each shard of the plan that has a copy. One copy may lack
// writes that the others acknowledged, so each shard gets a loss that an operator must accept.
func (rc *Recoverer) reviveAll(p *Plan, view *directory.View, order func(*directory.Command) error) error {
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

// recoverDirectory creates a new log of the directory, whose only voter is on this node.
func (rc *Recoverer) recoverDirectory(p *Plan) error {
	self, err := local.NewIdentity(rc.local.Config.Rand)
	if err != nil {
		return err
	}
	s, err := rc.survivor(self)
	if err != nil {
		return err
	}
	s.Shares = p.order.Shares
	if err := p.dirState.RecoverAlone(s); err != nil {
		return err
	}
	if err := rc.reviveAll(p, p.dirState.Load(), p.apply); err != nil {
		return err
	}
	if err := p.commitKeyring(p.order.Keyring); err != nil {
		return err
	}
	return rc.install(p, self)
}

// commitKeyring brings the plan's copy of the directory up to a version of the keyring. The node could not start
// otherwise.
func (p *Plan) commitKeyring(ring directory.SetKeyring) error {
	for version := p.dirState.Load().KeyringVersion + 1; version <= ring.Version; version++ {
		next := directory.SetKeyring{Version: version, Hash: ring.Hash}
		if err := p.apply(&directory.Command{SetKeyring: &next}); err != nil {
			return fmt.Errorf("commit the keyring: %w", err)
		}
	}
	return nil
}

// install makes the plan's copy of the directory the state of the new local replica self.
func (rc *Recoverer) install(p *Plan, self replica.Identity) error {
	if err := rc.dirClient.PrepareLevel(p.dirState.Load().Settings.Level); err != nil {
		return err
	}
	if err := rc.replicas.ReplaceDirectory(self, p.dirState, p.index+1); err != nil {
		return err
	}
	rc.local.DiskView.Store(nil)
	rc.local.NoteInHistory(func(h *local.History) { h.Stopped = nil })
	rc.local.Logger.Warn("the directory goes on from one copy; every other node is removed", "recovery", p.dirState.Load().Lineage.ID.String())
	return nil
}

// survivor describes this node as the only member of a cluster, with the directory replica self.
func (rc *Recoverer) survivor(self replica.Identity) (_ *directory.Survivor, err error) {
	s := directory.Survivor{At: rc.local.Config.Clock.Now().UnixMilli(), Seen: rc.local.LatestView().Epoch,
		Replica: directory.ReplicaInfo{
			ID:          self.ID,
			Address:     self.Addr,
			Node:        rc.local.Name,
			Incarnation: rc.local.Incarnation,
			State:       directory.Voter,
			Durable:     true,
		}}
	if _, err := io.ReadFull(rc.local.Config.Rand, s.ID[:]); err != nil {
		return nil, fmt.Errorf("draw recovery id: %w", err)
	}
	if s.Node, err = rc.net.NodeInfo(); err != nil {
		return nil, err
	}
	s.Node.Boot = rc.local.Boot()
	return &s, nil
}

// apply applies a command to the plan's private copy of the directory.
func (p *Plan) apply(cmd *directory.Command) error {
	data, err := cmd.Append(nil)
	if err != nil {
		return err
	}
	p.index++
	result := p.dirState.Apply(p.index, data)
	return result.Err()
}

const (
	// AnnounceInterval is the pause between two calls to the nodes that a recovery has removed.
	AnnounceInterval = 5 * time.Second
	// announcePeriod is how long after the recovery the calls continue. Later, the addresses may belong to other machines.
	announcePeriod = 30 * 24 * time.Hour
)

// AnnounceRecoveryLoop dials the nodes that a recovery treated as gone, until the cluster closes.
// A majority that was only cut off learns from the handshake that it has to stop.
func (rc *Recoverer) AnnounceRecoveryLoop() {
	for wait.For(rc.local.Ctx, AnnounceInterval) == nil {
		view := rc.local.Directory()
		for _, address := range view.Lineage.Left {
			taken := slices.ContainsFunc(view.Nodes, func(n directory.NodeInfo) bool { return n.Active() && n.Address == address })
			if !taken && rc.local.Config.Clock.Now().Sub(time.UnixMilli(view.Lineage.At)) < announcePeriod {
				rc.net.AnnounceLineage(rc.local.Ctx, address)
			}
		}
	}
}

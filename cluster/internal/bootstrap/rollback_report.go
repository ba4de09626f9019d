package bootstrap

import (
	"context"
	"errors"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/replicas"
)

// A disk that is restored from a copy has lost votes and writes, but looks consistent. To detect
// that, each node reports to the directory the position of each shard log, and a growing boot
// number that stands for the position of the directory's own log.

const (
	// bootRaiseInterval is how often an idle node raises its boot number.
	bootRaiseInterval = time.Minute
	// bootRaiseTicks is the number of ticks between two raises while the node's shards store writes. Raises are not free: each
	// publishes a new view on every node.
	bootRaiseTicks = 2
	// bootStride is the size of a raise. A start adds only one, so an old copy cannot catch up by
	// restarting repeatedly.
	bootStride = 10_000
)

// DiskReporter reports the state of this node's disk to the directory.
type DiskReporter struct {
	local     *local.Node
	groups    *groups.Table
	net       *network.Network
	dirClient *dirclient.Client
	replicas  *replicas.Manager

	term, decisions uint64 // the local directory replica's Raft term and Machine.Decisions at the last raise
	raisedAt        int64  // tick of the last raise
	wrote           bool   // a shard has stored a write since then
}

// Run reports the state of this node's disk to the directory once a second, until the
// cluster closes.
func (r *DiskReporter) Run() {
	for failures := 0; r.local.AwaitTick(); {
		r.local.SaveExpiredMembers()
		if !r.local.Directory().Features().Supported() {
			continue // the level, or another member's program, may lack the commands
		}
		err := errors.Join(r.reportPositions(r.local.Ctx), r.raiseBootIfDue(r.local.Ctx))
		if err == nil {
			failures = 0
		} else if failures++; failures == groups.WarnAfter && r.local.Ctx.Err() == nil {
			r.local.Logger.Warn("cannot report this disk's progress to the cluster: until that works, the cluster would not notice if an older copy replaced the disk", "error", err)
		}
	}
}

// reportPositions reports the replicas whose position has changed, and those whose files are gone.
func (r *DiskReporter) reportPositions(ctx context.Context) error {
	dir, shards := r.groups.Dir.Member(), r.groups.Shards.Load()
	if dir == nil || shards == nil {
		return nil
	}
	noted := dir.DirState.Holdings()
	cmd := directory.NotePositions{Node: r.local.Name, Incarnation: r.local.Incarnation, At: r.local.Config.Clock.Now().UnixMilli(),
		Positions: make(map[string]directory.Position), Gone: r.removedReplicas(dir.DirState)}
	for _, s := range *shards {
		m := s.Member()
		if m == nil || !m.InService() {
			continue
		}
		was, listed := noted[m.Self.ID]
		now := was.Position
		if m.Lease.Until() > r.local.Uptime() { // without a lease the replica may be catching up, and count too few
			now.Subjects, _, _ = r.groups.Count(s)
		}
		if m.Store != nil {
			now.Term, now.Index, now.Forgotten = m.Replica.Term(), m.Replica.AppliedIndex(), m.Replica.Forgotten()
		}
		if listed && was.With(now) != was.Position {
			cmd.Positions[m.Self.ID] = now
		}
	}
	if len(cmd.Positions) == 0 && len(cmd.Gone) == 0 {
		return nil
	}
	return r.dirClient.OrderWithTimeout(ctx, &directory.Command{NotePositions: &cmd})
}

// removedReplicas returns this node's replicas that have left their group and whose folders are gone.
func (r *DiskReporter) removedReplicas(dirState *directory.Machine) (ids []string) {
	for id, h := range dirState.Holdings() {
		if _, _, listed := dirState.Load().Replica(id); listed || h.Node != r.local.Name || h.Orphan {
			continue
		}
		if _, found := r.replicas.FindLog("", id); !found {
			ids = append(ids, id)
		}
	}
	return ids
}

// raiseBootIfDue raises the boot number after each election of the directory, each change of it other than a routine report, and
// writes to shards on disk. Otherwise it does so every bootRaiseInterval.
func (r *DiskReporter) raiseBootIfDue(ctx context.Context) error {
	m := r.groups.Dir.Member()
	if m == nil || len(r.local.Directory().Nodes) == 1 {
		return nil // a single node's directory would be restored together with its disk
	}
	term, decisions, now := m.Replica.Term(), m.DirState.Decisions(), r.local.Ticks()
	step := int64(bootRaiseInterval / local.TickInterval)
	r.wrote = r.groups.Wrote.Swap(false) || r.wrote
	if r.wrote && r.local.Directory().Settings.RecoveryMode == directory.Continuous {
		step = bootRaiseTicks
	}
	if term == r.term && decisions == r.decisions && now-r.raisedAt < step {
		return nil
	}
	if err := r.raiseBoot(ctx, m); err != nil {
		return err
	}
	r.wrote = false
	r.term, r.decisions, r.raisedAt = term, decisions, now
	return nil
}

// raiseBoot raises this node's boot number, first in its folder and then in the directory.
// The logs keep recording the number with which the node started.
func (r *DiskReporter) raiseBoot(ctx context.Context, m *groups.Member) error {
	info, _ := r.local.Directory().Node(r.local.Name)
	boot := max(info.Boot, r.local.Boot()) + bootStride
	if err := r.local.Config.Disk.Count(boot); err != nil {
		return err
	}
	err := r.local.ChangeHistory(func(h *local.History) {
		h.Incarnations[len(h.Incarnations)-1].Last = max(h.Boot(), boot)
		if len(r.local.Directory().ActiveIncarnations()) > 1 { // a single node may start from any backup
			h.Directory = local.LogPosition{Replica: m.Self.ID, Term: m.Replica.Term(), Index: m.Replica.AppliedIndex()}
		}
	})
	if err != nil || r.local.RolledBack() {
		return err
	}
	r.net.SetBoot(boot)
	return r.dirClient.OrderWithTimeout(ctx, &directory.Command{RaiseBoot: &directory.RaiseBoot{Node: r.local.Name, Incarnation: r.local.Incarnation, Boot: boot}})
}

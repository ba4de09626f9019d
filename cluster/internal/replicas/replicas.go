package replicas

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// Manager starts and stops this node's replicas, and opens their logs. Its callers decide when.
type Manager struct {
	Transfers *Transfers
	Epochs    *Epochs

	local      *local.Node
	groups     *groups.Table
	net        *network.Network
	propose    ProposeFunc
	NewReplica func(replica.Config) (*replica.Replica, error)

	snapshotSlot chan struct{} // lets one shard at a time write its snapshot to disk
	replaceSlot  chan struct{} // lets one shard at a time hold two states; see restore

	kept       *network.Question[struct{}, string] // see KeptLogs
	asideCount atomic.Int32                        // logs of shards that are set aside
	ageChecked atomic.Bool                         // see checkAge

	mu       sync.Mutex
	used     map[string]bool   // IDs of the replicas that this process has started
	migrated map[string]bool   // replicas in used whose logs this process has moved to disk
	seeds    map[string]uint32 // the generations that this process has begun, by the folder of their seed
}

// Config configures a [Manager]. One that only reads copies needs only Local and Groups.
type Config struct {
	Local   *local.Node
	Groups  *groups.Table
	Net     *network.Network
	Propose ProposeFunc
	Order   func(context.Context, *directory.Command) error // changes the directory
}

// New returns a manager that has started no replica. The caller must close its Transfers.
func New(cfg Config) *Manager {
	transfers := &Transfers{local: cfg.Local, groups: cfg.Groups, net: cfg.Net, waiting: map[uint64]*transfer{}}
	rs := &Manager{
		Transfers: transfers,
		Epochs:    &Epochs{Local: cfg.Local, Groups: cfg.Groups, Propose: cfg.Propose, Order: cfg.Order},
		local:     cfg.Local, groups: cfg.Groups, net: cfg.Net, propose: cfg.Propose, NewReplica: replica.New,
		snapshotSlot: make(chan struct{}, 1), replaceSlot: make(chan struct{}, 1), used: make(map[string]bool), migrated: make(map[string]bool),
		seeds: make(map[string]uint32),
	}
	if cfg.Net != nil { // a manager that only reads folders has none
		transfers.memory = network.NewQuestion(cfg.Net, "memory", transfers.serveMemory)
		rs.kept = network.NewQuestion(cfg.Net, "kept-logs", rs.serveKeptLogs)
	}
	return rs
}

// StartMember starts a replica. If found is set, the replica bootstraps its group; otherwise it
// waits for the leader to contact it. The caller must then call SetMember.
//
// No identity is started twice: the second replica would have an empty log, and would forget the
// votes and entries of the first.
func (rs *Manager) StartMember(g *groups.Group, self replica.Identity, found bool) (*groups.Member, error) {
	m := newMember(g, self)
	machine, err := rs.machineFor(g, m)
	if err != nil {
		return nil, fmt.Errorf("make state of %s: %w", g.ID, err)
	}
	conf := rs.replicaConfig(g, self, machine)
	conf.Bootstrap = found
	if err := rs.launch(g, m, conf); err != nil {
		return nil, errors.Join(err, m.Release())
	}
	return m, nil
}

// StartSeeded starts the only voter of a shard's new generation on the copy p at index. A replica on disk needs
// [Manager.WriteSeed] first. On success the member owns the copy.
func (rs *Manager) StartSeeded(g *groups.Group, self replica.Identity, p *Copy, index uint64) (*groups.Member, error) {
	m := newMember(g, self)
	conf := rs.replicaConfig(g, self, rs.attachMachine(g, m, p.SeedableMachine))
	conf.Seed = index
	m.Store, p.store = p.store, nil
	if err := rs.launch(g, m, conf); err != nil {
		return nil, errors.Join(err, m.Release())
	}
	m.State = p.SeedableMachine
	return m, nil
}

func newMember(g *groups.Group, self replica.Identity) *groups.Member {
	return &groups.Member{Self: self, Generation: g.Generation.Load(), WireID: []byte(self.ID), VoteIndex: map[string]uint64{}}
}

// replicaConfig returns the configuration that all local replicas of g have in common.
func (rs *Manager) replicaConfig(g *groups.Group, self replica.Identity, machine replica.Machine) replica.Config {
	conf := replica.Config{
		Group:         g.ID.String(),
		Generation:    g.Generation.Load(),
		Identity:      self,
		Machine:       machine,
		Now:           rs.local.Config.Clock.Now,
		MapLog:        rs.local.Config.MapLog,
		UnmapLog:      rs.local.Config.UnmapLog,
		LogBudget:     rs.local.Config.LogBudget,
		Logger:        rs.local.Logger,
		SealSnapshot:  rs.local.Config.SealSnapshot,
		OpenSnapshot:  rs.local.Config.OpenSnapshot,
		SnapshotSize:  rs.local.Config.SnapshotSize,
		SnapshotSlots: rs.snapshotSlot,
		Uptime:        rs.local.Uptime,
		SyncTime: func(id string) time.Duration {
			if id == self.ID {
				return rs.groups.SyncTime()
			}
			return rs.net.Monitor.SyncTimeOf(rs.net.Router.NodeOf(id))
		},
	}
	if shard, ok := machine.(*decryptingMachine); ok {
		if state, ok := shard.Machine.(interface{ Size() int64 }); ok {
			conf.StateSize = state.Size
			conf.GrowLog = true
		}
	}
	if g.ID == directory.DirectoryGroup {
		conf.LogBudget, conf.SnapshotSlots = rs.local.Config.DirectoryLogBudget, nil
	}
	return conf
}

// launch opens the member's log and stream, and starts its replica.
func (rs *Manager) launch(g *groups.Group, m *groups.Member, conf replica.Config) (err error) {
	if !rs.MarkUsed(m.Self.ID) {
		return fmt.Errorf("start replica of %s: its identity was used before: %w", g.ID, cloakroom.ErrConflict)
	}
	defer func() {
		if err != nil {
			rs.UnmarkUsed(m.Self.ID) // it never ran
		}
	}()
	// The caller's view may be outdated, so check again that the directory lists the replica. Only that entry says whether its
	// log is on disk. If it started empty in memory instead, a recovery would mistake it for the copy on disk.
	_, info, listed := rs.local.Directory().Replica(m.Self.ID)
	ofShard := g.ID != directory.DirectoryGroup
	if ofShard && !listed && !conf.Bootstrap {
		return fmt.Errorf("start replica of %s: %w", g.ID, ErrReplicaLeft)
	}
	if m.Store == nil && rs.local.Config.Disk != nil && (!ofShard || listed && info.Durable || rs.isMigrated(m.Self.ID)) {
		var loaded uint64
		if m.Store, loaded, err = rs.openStore(g, m.Self, m.Machine); err != nil {
			return err
		}
		if loaded != 0 {
			conf.Seed = loaded
		}
	}
	if m.Store != nil {
		conf.Store = m.Store
	}
	if err := rs.connect(g, m, &conf); err != nil {
		return err
	}
	m.Replica, err = rs.NewReplica(conf)
	return err
}

// MarkUsed marks a replica ID as used. It returns false if it was used already.
func (rs *Manager) MarkUsed(id string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	if rs.used[id] {
		return false
	}
	rs.used[id] = true
	return true
}

func (rs *Manager) UnmarkUsed(id string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.used, id)
}

// IsUsed reports whether this process has started a replica with that ID.
func (rs *Manager) IsUsed(id string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.used[id]
}

// connect opens the member's Raft transport, if the node has a network.
func (rs *Manager) connect(g *groups.Group, m *groups.Member, conf *replica.Config) error {
	if rs.local.Alone() {
		return nil
	}
	stream, err := rs.net.OpenStream(g, m.Self)
	if err != nil {
		return fmt.Errorf("open stream of %s: %w", g.ID, err)
	}
	m.Stream, conf.Stream = stream, stream
	return nil
}

// machineFor makes the state machine of a member.
func (rs *Manager) machineFor(g *groups.Group, m *groups.Member) (replica.Machine, error) {
	shard, ok := g.ID.Shard()
	if !ok {
		m.DirState = directory.New()
		return &directoryMachine{
			Machine: m.DirState,
			publish: rs.local.Publish,
			open:    rs.groups.DecryptDirectory,
			reads:   rs.local.Config.Reads,
		}, nil
	}
	machine, err := rs.local.Config.Machine(shard)
	if err != nil {
		return nil, err
	}
	m.State, _ = machine.(io.Closer)
	return rs.attachMachine(g, m, machine), nil
}

// attachMachine makes machine the member's state, and wraps it so that entries are decrypted first.
func (rs *Manager) attachMachine(g *groups.Group, m *groups.Member, machine local.Machine) replica.Machine {
	shard, _ := g.ID.Shard()
	m.Machine = machine
	return &decryptingMachine{
		Machine:    machine,
		open:       rs.local.Config.OpenBatch,
		group:      uint32(shard),
		generation: m.Generation,
		written:    &m.Written,
		wrote:      rs.groups.NoteWrite,
		restore:    func(r io.Reader) error { return rs.restore(m, r) },
	}
}

// markMigrated records that a replica that ran in memory may now restart from its log on disk.
func (rs *Manager) markMigrated(id string) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	delete(rs.used, id)
	rs.migrated[id] = true
}

// isMigrated reports whether this incarnation has moved a replica's log to disk.
func (rs *Manager) isMigrated(id string) bool {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	return rs.migrated[id]
}

// Wanted returns the replica of g that this incarnation should run, or nil, and whether the directory lists m in any state. A
// replica that ran here before m is never wanted, even if the view still names it. That happens after this node has created a new
// directory replica, until the directory lists the new one.
func (rs *Manager) Wanted(view *directory.View, g *groups.Group, m *groups.Member) (want *directory.ReplicaInfo, listed bool) {
	info, _ := view.Group(g.ID)
	for r := range info.All() {
		isRunning := m != nil && r.ID == m.Self.ID
		listed = listed || isRunning
		if r.Node == rs.local.Name && r.State != directory.Leaving && (isRunning || rs.hasLog(g.ID, r) && !rs.IsUsed(r.ID)) {
			want = r
		}
	}
	return want, listed
}

// hasLog reports whether this node can have the log of its replica r: r belongs to this incarnation,
// or is a shard replica on disk. The directory's log was already looked for at the start.
func (rs *Manager) hasLog(g directory.GroupID, r *directory.ReplicaInfo) bool {
	return r.Incarnation == rs.local.Incarnation || r.Durable && g != directory.DirectoryGroup
}

// LeavingOnDisk returns a leaving shard replica whose log is on this node's disk, or nil. Such a
// replica must run and vote until its group has removed it.
func (rs *Manager) LeavingOnDisk(view *directory.View, g *groups.Group) *directory.ReplicaInfo {
	info, _ := view.Group(g.ID)
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.Node != rs.local.Name || r.State != directory.Leaving || !r.Durable || rs.local.Config.Disk == nil || g.ID == directory.DirectoryGroup || rs.IsUsed(r.ID) {
			continue
		}
		if _, _, err := wal.Inspect(rs.local.Config.Disk.FS, rs.FolderOf(g.ID, r.ID)); err == nil {
			return r
		}
	}
	return nil
}

// ErrReplicaLeft means that this node's replica has left its group.
var ErrReplicaLeft = fmt.Errorf("the replica has left the group: %w", cloakroom.ErrConflict)

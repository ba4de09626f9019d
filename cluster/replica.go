package cluster

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/replica"
	"cloakroom/cluster/wal"
)

// replicas starts and stops this node's replicas, and opens their logs. Its callers decide when.
type replicas struct {
	*groups
	net        *network
	newReplica func(replica.Config) (*replica.Replica, error)

	snapshotSlot chan struct{} // lets one shard at a time write its snapshot to disk

	used struct { // IDs of the replicas that this process has started
		sync.Mutex
		ids     map[string]bool
		settled map[string]bool // those that were then migrated to disk
	}
}

// startMember starts a replica. If found is set, the replica bootstraps its group; otherwise it
// waits for the leader to contact it. The caller must then call setMember.
//
// No identity is started twice: the second replica would have an empty log, and would forget the
// votes and entries of the first.
func (rs *replicas) startMember(g *group, self replica.Identity, found bool) (*member, error) {
	m := newMember(g, self)
	machine, err := rs.machineFor(g, m)
	if err != nil {
		return nil, fmt.Errorf("make state of %s: %w", g.id, err)
	}
	conf := rs.replicaConfig(g, self, machine)
	conf.Bootstrap = found
	if err := rs.launch(g, m, conf); err != nil {
		return nil, errors.Join(err, m.release())
	}
	return m, nil
}

// startSeeded starts the only voter of a shard's new generation, in memory, on a state at index.
// On success the member owns the state.
func (rs *replicas) startSeeded(g *group, self replica.Identity, state seedableMachine, index uint64) (*member, error) {
	m := newMember(g, self)
	conf := rs.replicaConfig(g, self, rs.attachMachine(g, m, state))
	conf.Seed = index
	if err := rs.launch(g, m, conf); err != nil {
		return nil, errors.Join(err, m.release())
	}
	m.state = state
	return m, nil
}

func newMember(g *group, self replica.Identity) *member {
	return &member{self: self, generation: g.generation.Load(), id: []byte(self.ID)}
}

// replicaConfig returns the configuration that all local replicas of g have in common.
func (rs *replicas) replicaConfig(g *group, self replica.Identity, machine replica.Machine) replica.Config {
	conf := replica.Config{
		Group: g.id.String(), Generation: g.generation.Load(), Identity: self, Machine: machine,
		MapLog: rs.cfg.MapLog, UnmapLog: rs.cfg.UnmapLog, LogBudget: rs.cfg.LogBudget, Logger: rs.cfg.Logger,
		SealSnapshot: rs.cfg.SealSnapshot, OpenSnapshot: rs.cfg.OpenSnapshot, SnapshotSize: rs.cfg.SnapshotSize,
		SnapshotSlots: rs.snapshotSlot,
	}
	if shard, ok := machine.(*sealedMachine); ok {
		if state, ok := shard.Machine.(interface{ Size() int64 }); ok {
			conf.StateSize = state.Size
		}
	}
	if g.id == directory.DirectoryGroup {
		conf.LogBudget, conf.SnapshotSlots = rs.cfg.DirectoryLogBudget, nil
	}
	return conf
}

// launch opens the member's log and stream, and starts its replica.
func (rs *replicas) launch(g *group, m *member, conf replica.Config) (err error) {
	if !rs.markUsed(m.self.ID) {
		return fmt.Errorf("start replica of %s: its identity was used before: %w", g.id, cloakroom.ErrConflict)
	}
	defer func() {
		if err != nil {
			rs.unmarkUsed(m.self.ID) // it never ran
		}
	}()
	// The caller's view may be outdated, so check again. Only the listing says whether a replica is in
	// memory, and an empty one with the ID of a log on disk would pass for that copy in a recovery.
	_, info, listed := rs.Directory().Replica(m.self.ID)
	ofShard := g.id != directory.DirectoryGroup
	if ofShard && !listed && !conf.Bootstrap {
		return fmt.Errorf("start replica of %s: %w", g.id, errReplicaLeft)
	}
	if rs.cfg.Disk != nil && (!ofShard || listed && info.Durable || rs.isMigrated(m.self.ID)) {
		if m.store, err = rs.openStore(g, m.self); err != nil {
			return err
		}
		conf.Store = m.store
	}
	if err := rs.connect(g, m, &conf); err != nil {
		return err
	}
	m.replica, err = rs.newReplica(conf)
	return err
}

// markUsed marks a replica ID as used. It returns false if it was used already.
func (rs *replicas) markUsed(id string) bool {
	rs.used.Lock()
	defer rs.used.Unlock()
	if rs.used.ids[id] {
		return false
	}
	rs.used.ids[id] = true
	return true
}

func (rs *replicas) unmarkUsed(id string) {
	rs.used.Lock()
	defer rs.used.Unlock()
	delete(rs.used.ids, id)
}

// isUsed reports whether this process has started a replica with that ID.
func (rs *replicas) isUsed(id string) bool {
	rs.used.Lock()
	defer rs.used.Unlock()
	return rs.used.ids[id]
}

// connect opens the member's Raft transport, if the node has a network.
func (rs *replicas) connect(g *group, m *member, conf *replica.Config) error {
	if rs.alone() {
		return nil
	}
	stream, err := rs.net.stream(g, m.self)
	if err != nil {
		return fmt.Errorf("open stream of %s: %w", g.id, err)
	}
	m.stream, conf.Stream = stream, stream
	return nil
}

// machineFor makes the state machine of a member.
func (rs *replicas) machineFor(g *group, m *member) (replica.Machine, error) {
	shard, ok := g.id.Shard()
	if !ok {
		m.dirState = directory.New()
		return &directoryMachine{Machine: m.dirState, publish: rs.publish, open: rs.openDirectory, broken: &m.broken}, nil
	}
	machine, err := rs.cfg.Machine(shard)
	if err != nil {
		return nil, err
	}
	m.state, _ = machine.(io.Closer)
	return rs.attachMachine(g, m, machine), nil
}

// attachMachine makes machine the member's state, and wraps it so that entries are decrypted first.
func (rs *replicas) attachMachine(g *group, m *member, machine Machine) replica.Machine {
	shard, _ := g.id.Shard()
	m.machine = machine
	return &sealedMachine{Machine: machine, open: rs.cfg.OpenBatch, group: uint32(shard), generation: m.generation, written: &m.written, wrote: &rs.wrote}
}

// markMigrated records that a replica that ran in memory may now restart from its log on disk.
func (rs *replicas) markMigrated(id string) {
	rs.used.Lock()
	defer rs.used.Unlock()
	delete(rs.used.ids, id)
	rs.used.settled[id] = true
}

// isMigrated reports whether this incarnation has moved a replica's log to disk.
func (rs *replicas) isMigrated(id string) bool {
	rs.used.Lock()
	defer rs.used.Unlock()
	return rs.used.settled[id]
}

// wanted returns the replica of g that this incarnation should run, or nil, and whether the
// directory lists m in any state. A replica that ran here before m is never wanted. A view that
// names one is outdated, as it is until a directory replica that this node created gets listed.
func (rs *replicas) wanted(view *directory.View, g *group, m *member) (want *directory.ReplicaInfo, listed bool) {
	info, _ := view.Group(g.id)
	for i := range info.Replicas {
		r := &info.Replicas[i]
		isRunning := m != nil && r.ID == m.self.ID
		listed = listed || isRunning
		if r.Node == rs.cfg.Node && r.State != directory.Leaving && (isRunning || rs.hasLog(g.id, r) && !rs.isUsed(r.ID)) {
			want = r
		}
	}
	return want, listed
}

// hasLog reports whether this node can have the log of its replica r: r belongs to this incarnation,
// or is a shard replica on disk. The directory's log was already looked for at the start.
func (rs *replicas) hasLog(g directory.GroupID, r *directory.ReplicaInfo) bool {
	return r.Incarnation == rs.life || r.Durable && g != directory.DirectoryGroup
}

// leavingOnDisk returns a leaving shard replica whose log is on this node's disk, or nil. Such a
// replica must run and vote until its group has removed it.
func (rs *replicas) leavingOnDisk(view *directory.View, g *group) *directory.ReplicaInfo {
	info, _ := view.Group(g.id)
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.Node != rs.cfg.Node || r.State != directory.Leaving || !r.Durable || rs.cfg.Disk == nil || g.id == directory.DirectoryGroup || rs.isUsed(r.ID) {
			continue
		}
		if _, _, err := wal.Inspect(rs.cfg.Disk.FS, rs.cfg.Disk.folderOf(g.id, r.ID)); err == nil {
			return r
		}
	}
	return nil
}

// replaceDamaged sets the damaged folder of the directory replica *self aside, and starts a new
// replica, whose identity it stores in *self.
func (rs *replicas) replaceDamaged(self *replica.Identity, reason error) (m *member, err error) {
	if err := rs.setAside(self.ID, reason); err != nil {
		return nil, err
	}
	if *self, err = newIdentity(rs.cfg.Rand); err != nil {
		return nil, err
	}
	return rs.startMember(rs.dir, *self, false)
}

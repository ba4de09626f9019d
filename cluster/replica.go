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

// replicas starts and stops this node's replicas, and opens their logs. Others decide when.
type replicas struct {
	*groups
	net        *network
	newReplica func(replica.Config) (*replica.Replica, error)

	snapshotSlot chan struct{} // shards write their snapshots to disk one after the other

	used struct { // identities of replicas that were ever started here
		sync.Mutex
		ids     map[string]bool
		settled map[string]bool // brought onto the disk since
	}
}

// startMember starts a replica. It founds its group, or waits to be contacted
// by the group's leader. It is not put into the group yet.
//
// No identity is started twice: the second replica has an empty log, and would
// forget what the first has voted for and stored.
func (rs *replicas) startMember(g *group, self replica.Identity, found bool) (*member, error) {
	m := newMember(g, self)
	machine, err := rs.machineFor(g, m)
	if err != nil {
		return nil, fmt.Errorf("make state of %s: %w", g.id, err)
	}
	conf := rs.replicaConfig(g, self, machine)
	conf.Found = found
	if err := rs.launch(g, m, conf); err != nil {
		return nil, errors.Join(err, m.release())
	}
	return m, nil
}

// startSeeded starts the one voter of a shard's new generation in memory, on a state that stands
// at index. The state is the member's once it has started.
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

// replicaConfig is what every replica of g is made from.
func (rs *replicas) replicaConfig(g *group, self replica.Identity, machine replica.Machine) replica.Config {
	conf := replica.Config{
		Group: g.id.String(), Generation: g.generation.Load(), Identity: self, Machine: machine,
		MapLog: rs.cfg.MapLog, UnmapLog: rs.cfg.UnmapLog, LogBudget: rs.cfg.LogBudget, Logger: rs.cfg.Logger,
		SealSnapshot: rs.cfg.SealSnapshot, OpenSnapshot: rs.cfg.OpenSnapshot, SnapshotSize: rs.cfg.SnapshotSize,
		SnapshotTurn: rs.snapshotSlot,
	}
	if shard, ok := machine.(*sealedMachine); ok {
		if state, ok := shard.Machine.(interface{ Size() int64 }); ok {
			conf.StateSize = state.Size
		}
	}
	if g.id == directory.DirectoryGroup {
		conf.LogBudget, conf.SnapshotTurn = rs.cfg.DirectoryLogBudget, nil
	}
	return conf
}

// launch opens what a member needs and starts its replica.
func (rs *replicas) launch(g *group, m *member, conf replica.Config) (err error) {
	if !rs.markUsed(m.self.ID) {
		return fmt.Errorf("start replica of %s: its identity was used before: %w", g.id, cloakroom.ErrConflict)
	}
	defer func() {
		if err != nil {
			rs.unmarkUsed(m.self.ID) // it never ran
		}
	}()
	// The caller's view may be older. Only a listed replica is known to be in memory, and an
	// empty one under the name of a log on disk would pass for that copy in a recovery.
	_, info, listed := rs.Directory().Replica(m.self.ID)
	ofShard := g.id != directory.DirectoryGroup
	if ofShard && !listed && !conf.Found {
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

// spend marks an identity as used. It returns false if it was before.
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

// isUsed reports whether a replica of that identity was started in this
// process.
func (rs *replicas) isUsed(id string) bool {
	rs.used.Lock()
	defer rs.used.Unlock()
	return rs.used.ids[id]
}

// connect gives a replica its way to the others, if there are any.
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

// sealed gives a member its state, behind what opens the entries.
func (rs *replicas) attachMachine(g *group, m *member, machine Machine) replica.Machine {
	shard, _ := g.id.Shard()
	m.machine = machine
	return &sealedMachine{Machine: machine, open: rs.cfg.OpenBatch, group: uint32(shard), generation: m.generation, written: &m.written, wrote: &rs.wrote}
}

// settled notes that a replica that ran in memory can go on from its disk.
func (rs *replicas) markMigrated(id string) {
	rs.used.Lock()
	defer rs.used.Unlock()
	delete(rs.used.ids, id)
	rs.used.settled[id] = true
}

// isMigrated reports whether a replica's log was brought onto the disk in this life.
func (rs *replicas) isMigrated(id string) bool {
	rs.used.Lock()
	defer rs.used.Unlock()
	return rs.used.settled[id]
}

// wanted returns the replica of g that this life of the node should have, nil
// if none, and whether the directory lists m in any state. A replica that ran
// here before m is not wanted any more: the view is old, as it is while a
// replica of the directory that this node drew itself has yet to be listed.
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

// hasLog reports whether the log of a replica of this node can be here: it is of
// this life, or that of a shard on disk. The directory's was looked for when the
// node started.
func (rs *replicas) hasLog(g directory.GroupID, r *directory.ReplicaInfo) bool {
	return r.Life == rs.life || r.Durable && g != directory.DirectoryGroup
}

// leavingOnDisk returns a replica that is to leave its shard and has its log on this
// node's disk, nil if there is none: it votes until its group has let it go.
func (rs *replicas) leavingOnDisk(view *directory.View, g *group) *directory.ReplicaInfo {
	info, _ := view.Group(g.id)
	for i := range info.Replicas {
		r := &info.Replicas[i]
		if r.Node != rs.cfg.Node || r.State != directory.Leaving || !r.Durable || rs.cfg.Disk == nil || g.id == directory.DirectoryGroup || rs.isUsed(r.ID) {
			continue
		}
		if _, _, err := wal.Look(rs.cfg.Disk.FS, rs.cfg.Disk.folderOf(g.id, r.ID)); err == nil {
			return r
		}
	}
	return nil
}

// replaceDamaged sets the kept replica's folder aside, which was found damaged, and
// starts another one, whose identity is in self then.
func (rs *replicas) replaceDamaged(self *replica.Identity, reason error) (m *member, err error) {
	if err := rs.setAside(self.ID, reason); err != nil {
		return nil, err
	}
	if *self, err = newIdentity(rs.cfg.Rand); err != nil {
		return nil, err
	}
	return rs.startMember(rs.dir, *self, false)
}

package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// shardCopy is the state of a shard outside of any group. Its owner closes it.
type shardCopy struct {
	seedableMachine
	replica    string // ID of the replica that it came from; "" for an empty copy
	generation uint32
	last       wal.Snapshot // position of the last entry
}

// reply describes the copy of g. The count of subjects leaves out those that the ledger lists as erased.
func (p *shardCopy) reply(g directory.GroupID, dirState *directory.Machine) wire.CopyReply {
	s, erased := p.Stats(), map[cloakroom.Token]bool{}
	for e := range dirState.Erasures() {
		if directory.ShardGroup(e.Shard) != g || len(e.Fields) > 0 {
			continue
		}
		if record, ok := p.Subject(e.Subject); ok && !record.Erased && !record.Alias {
			erased[e.Subject] = true
		}
	}
	return wire.CopyReply{Replica: p.replica, Generation: p.generation, Term: p.last.Term, Index: p.last.Index,
		Subjects: int64(max(s.Subjects-len(erased), 0)), Time: int64(s.Time), Schema: s.Schema}
}

// newer reports whether copy a is preferred to b: by generation, and then as Raft compares logs.
func newer(a, b *wire.CopyReply) bool {
	return a.Replica != "" && a.Index > 0 &&
		cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index)) > 0
}

// emptyCopy returns the state of a shard before its first entry.
func (rs *replicas) emptyCopy(g directory.GroupID) (*shardCopy, error) {
	shard, _ := g.Shard()
	machine, err := rs.cfg.Machine(shard)
	if err != nil {
		return nil, err
	}
	return &shardCopy{seedableMachine: machine.(seedableMachine)}, nil
}

// copyOf wraps the state of a member, which still owns it.
func copyOf(m *member) *shardCopy {
	p := &shardCopy{seedableMachine: m.machine.(seedableMachine), replica: m.self.ID, generation: m.generation}
	p.last.Index, p.last.Term = m.replica.Last()
	return p
}

// readCopy reads the folder of a replica of g to its last entry.
func (rs *replicas) readCopy(g directory.GroupID, dir string) (*shardCopy, error) {
	id, err := wal.ReadIdentity(rs.cfg.Disk.FS, dir)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	p, err := rs.emptyCopy(g)
	if err != nil {
		return nil, err
	}
	shard, _ := g.Shard()
	sealed := &sealedMachine{Machine: p, open: rs.cfg.OpenBatch, group: uint32(shard), generation: id.Generation, written: new(atomic.Uint64), wrote: new(atomic.Bool)}
	opening := &shardLogChecker{local: rs.local, group: g, generation: id.Generation, into: p}
	p.replica, p.generation = filepath.Base(dir), id.Generation
	p.last, err = wal.Read(wal.Config{FS: rs.cfg.Disk.FS, Dir: dir, Sign: rs.cfg.SignLog, Signed: rs.cfg.SignLog != nil, CheckSnapshot: opening.snapshot,
		Check: func(index uint64, data []byte) error {
			_, err := sealed.Apply(index, data)
			return err
		}})
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// newestCopyIn returns the newest copy of g among the folders in dir, without the folder named
// except. An error means that a copy may exist but cannot be read now.
func (rs *replicas) newestCopyIn(dir string, g directory.GroupID, except string, dirState *directory.Machine) (best wire.CopyReply, err error) {
	entries, err := rs.cfg.Disk.FS.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return best, err
	}
	var reasons []string
	for _, entry := range entries {
		folder := filepath.Join(dir, entry.Name())
		id, err := wal.ReadIdentity(rs.cfg.Disk.FS, folder)
		if !entry.IsDir() || entry.Name() == except || errors.Is(err, wal.ErrNone) || err == nil && id.Group != g.String() {
			continue
		}
		if err != nil && !wal.IsFolderName(entry.Name()) {
			continue // such as lost+found
		}
		p, err := rs.readCopy(g, folder)
		if errors.Is(err, wal.ErrDamaged) && !errors.Is(err, cloakroom.ErrMemoryFull) {
			reasons = append(reasons, err.Error())
			continue
		}
		if err != nil {
			return best, err
		}
		if found := p.reply(g, dirState); newer(&found, &best) {
			best = found
		}
		if err := p.Close(); err != nil {
			return best, err
		}
	}
	best.Fault = strings.Join(reasons, "; ")
	return best, nil
}

// localCopy describes this node's newest copy of a shard. It reads no folder while the shard has a
// leader.
func (rs *replicas) localCopy(id directory.GroupID, dirState *directory.Machine) (wire.CopyReply, error) {
	running := rs.runningCopy(id, dirState)
	if running.Led || rs.cfg.Disk == nil {
		return running, nil
	}
	best, err := rs.newestCopyIn(rs.cfg.Disk.Shards, id, running.Replica, dirState)
	if !newer(&best, &running) {
		running.Fault = best.Fault
		best = running
	}
	best.Votes = running.Votes
	return best, err
}

// runningCopy reports whether the running replica of a shard votes and knows a leader. For a replica
// in memory without a leader, it also describes the state.
func (rs *replicas) runningCopy(id directory.GroupID, dirState *directory.Machine) (reply wire.CopyReply) {
	g := rs.group(id)
	if g == nil {
		return wire.CopyReply{Votes: true} // the shards have not started yet
	}
	rs.membersMu.RLock()
	defer rs.membersMu.RUnlock()
	m := g.member.Load()
	if m == nil || !m.inService() {
		want, _ := rs.wanted(rs.Directory(), g, m)
		return wire.CopyReply{Votes: want != nil && want.State == directory.Voter && !g.logLost.Load()}
	}
	_, led := m.replica.Leader()
	if !led && m.store == nil { // a replica on disk applies none of its log until it has a leader
		reply = copyOf(m).reply(id, dirState)
	}
	reply.Led, reply.Votes = led, m.isVoter()
	return reply
}

// serveCopy describes this node's newest copy of a shard to another node.
func (rs *replicas) serveCopy(body []byte) ([]byte, error) {
	var req wire.CopyRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	if _, ok := rs.Directory().Group(groupID(req.Group)); !ok || groupID(req.Group) == directory.DirectoryGroup {
		return nil, cloakroom.ErrMalformed
	}
	reply, err := rs.localCopy(groupID(req.Group), rs.dirState())
	if err != nil {
		rs.cfg.Logger.Error("a copy of a shard cannot be read", "group", groupID(req.Group).String(), "error", err)
		return nil, cloakroom.ErrUnavailable
	}
	return reply.Append(nil), nil
}

package replicas

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wal"
	"cloakroom/cluster/wire"
)

// Copy is the state of a shard outside of any group. Its owner closes it.
type Copy struct {
	SeedableMachine
	replica    string // ID of the replica that it came from; "" for an empty copy
	dir        string // the folder from which it was read, if any
	generation uint32
	last       wal.Snapshot // position of the last entry
	store      *wal.Store   // the log that [Manager.WriteSeed] has written; otherwise nil
}

// Close frees the state, and closes the log if there is one.
func (p *Copy) Close() (err error) {
	if p.store != nil {
		err = p.store.Close()
	}
	return errors.Join(err, p.SeedableMachine.Close())
}

// reply describes the copy of g. The count of subjects leaves out those that the ledger lists as erased.
func (p *Copy) reply(g directory.GroupID, dirState *directory.Machine) wire.CopyReply {
	s := p.Stats()
	erased := map[cloakroom.RecordToken]bool{}
	for e := range dirState.Erasures() {
		if directory.ShardGroup(e.Shard) != g || len(e.Fields) > 0 {
			continue
		}
		if record, ok := p.Subject(e.Subject); ok && !record.Erased && !record.Secondary {
			erased[e.Subject] = true
		}
	}
	return wire.CopyReply{Replica: p.replica, Generation: p.generation, Term: p.last.Term, Index: p.last.Index,
		Subjects: int64(max(s.Subjects-len(erased), 0)), Time: int64(s.Time), Schema: s.Schema}
}

// Advance turns the copy into the first state of a generation, and returns its log index. Indexes
// must grow from one generation to the next, even if the copy is old, because the readers of a
// shard's changes use them as their position.
func (p *Copy) Advance(generation, schema uint32, now time.Time) (index uint64) {
	index = max(p.last.Index+1, uint64(generation-1)<<32)
	p.Rebase(index, schema, uint64(now.UnixMilli()))
	return index
}

// Newer reports whether copy a is preferred to b: by generation, and then as Raft compares logs.
func Newer(a, b *wire.CopyReply) bool {
	return a.Replica != "" && a.Index > 0 &&
		cmp.Or(cmp.Compare(a.Generation, b.Generation), cmp.Compare(a.Term, b.Term), cmp.Compare(a.Index, b.Index)) > 0
}

// EmptyCopy returns the state of a shard before its first entry.
func (rs *Manager) EmptyCopy(g directory.GroupID) (*Copy, error) {
	shard, _ := g.Shard()
	machine, err := rs.local.Config.Machine(shard)
	if err != nil {
		return nil, err
	}
	return &Copy{SeedableMachine: machine.(SeedableMachine)}, nil
}

// CopyOf wraps the state of a member, which still owns it.
func CopyOf(m *groups.Member) *Copy {
	p := &Copy{SeedableMachine: m.Machine.(SeedableMachine), replica: m.Self.ID, generation: m.Generation}
	p.last.Index, p.last.Term = m.Replica.Last()
	return p
}

// ReadCopy reads the folder of a replica of g to its last entry.
func (rs *Manager) ReadCopy(g directory.GroupID, dir string) (*Copy, error) {
	id, err := wal.ReadIdentity(rs.local.Config.Disk.FS, dir)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	p, err := rs.EmptyCopy(g)
	if err != nil {
		return nil, err
	}
	shard, _ := g.Shard()
	encrypted := &decryptingMachine{
		Machine:    p,
		open:       rs.local.Config.OpenBatch,
		group:      uint32(shard),
		generation: id.Generation,
		written:    new(atomic.Uint64),
		wrote:      func() {},
	}
	opening := &shardLogChecker{local: rs.local, group: g, generation: id.Generation, into: p}
	p.replica, p.generation = filepath.Base(dir), id.Generation
	p.dir = dir
	p.last, err = wal.Read(wal.Config{
		FS:            rs.local.Config.Disk.FS,
		Dir:           dir,
		Sign:          rs.local.Config.SignLog,
		Signed:        rs.local.Config.SignLog != nil,
		CheckSnapshot: opening.snapshot,
		Check: func(index uint64, data []byte) error {
			_, err := encrypted.Apply(index, data)
			return err
		},
	})
	if err == nil {
		err = rs.checkEpochs(p)
	}
	if err != nil {
		return nil, errors.Join(err, p.Close())
	}
	return p, nil
}

// checkEpochs refuses a copy with records under a retired key. A copy that was made during a rewrap
// opens under the new key, and yet holds such records.
func (rs *Manager) checkEpochs(p *Copy) error {
	if m, ok := p.SeedableMachine.(local.EpochMachine); ok {
		if _, old := m.Epochs(rs.local.LatestView().Keys.Lowest); old > 0 {
			return fmt.Errorf("%w: the key of %d of its records was retired", wal.ErrDamaged, old)
		}
	}
	return nil
}

// foldersIn returns the folders in dir, which holds logs of shards, and those that were set aside there.
func (rs *Manager) foldersIn(dir string) (folders []string, err error) {
	for _, parent := range logParents(dir) {
		entries, err := rs.local.Config.Disk.FS.ReadDir(parent)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		for _, entry := range entries {
			if entry.IsDir() {
				folders = append(folders, filepath.Join(parent, entry.Name()))
			}
		}
	}
	return folders, nil
}

// NewestCopyIn returns the newest copy of g among the folders in dir, also those that were set aside, without the
// folder named except. An error means that a copy may exist but cannot be read now.
func (rs *Manager) NewestCopyIn(dir string, g directory.GroupID, except string, dirState *directory.Machine) (best wire.CopyReply, err error) {
	folders, err := rs.foldersIn(dir)
	if err != nil {
		return best, err
	}
	var reasons []string
	for _, folder := range folders {
		name := filepath.Base(folder)
		id, err := wal.ReadIdentity(rs.local.Config.Disk.FS, folder)
		ofAnotherShard := err == nil && id.Group != g.String()
		if name == except || errors.Is(err, wal.ErrNone) || ofAnotherShard {
			continue
		}
		if err != nil && !wal.IsFolderName(name) {
			continue // such as lost+found
		}
		p, err := rs.ReadCopy(g, folder)
		if errors.Is(err, wal.ErrDamaged) && !errors.Is(err, cloakroom.ErrMemoryFull) {
			reasons = append(reasons, err.Error())
			continue
		}
		if err != nil {
			return best, err
		}
		if found := p.reply(g, dirState); Newer(&found, &best) {
			best = found
		}
		if err := p.Close(); err != nil {
			return best, err
		}
	}
	best.Fault = strings.Join(reasons, "; ")
	return best, nil
}

// LocalCopy describes this node's newest copy of a shard. It reads no folder while the shard has a
// leader.
func (rs *Manager) LocalCopy(id directory.GroupID, dirState *directory.Machine) (wire.CopyReply, error) {
	running := rs.runningCopy(id, dirState)
	if running.Led || rs.local.Config.Disk == nil {
		return running, nil
	}
	best, err := rs.NewestCopyIn(rs.local.Config.Disk.Shards, id, running.Replica, dirState)
	if !Newer(&best, &running) {
		running.Fault = best.Fault
		best = running
	}
	best.Votes = running.Votes
	if best.Fault == "" && rs.isOldCopy(&best, dirState) {
		best.Fault = fmt.Sprintf("its log of %s is damaged or an old copy, and may lack writes that the node has acknowledged", id)
	}
	return best, err
}

// isOldCopy reports whether a log of this node was retired, or ends before the position that the node has reported.
func (rs *Manager) isOldCopy(c *wire.CopyReply, dirState *directory.Machine) bool {
	dir, found := rs.FindLog("", c.Replica)
	if c.Replica == "" || !found {
		return false
	}
	_, _, err := wal.Inspect(rs.local.Config.Disk.FS, dir)
	return errors.Is(err, wal.ErrDamaged) || c.Index < dirState.Holdings()[c.Replica].Index
}

// runningCopy reports whether the running replica of a shard votes and knows a leader. For a replica
// in memory without a leader, it also describes the state.
func (rs *Manager) runningCopy(id directory.GroupID, dirState *directory.Machine) (reply wire.CopyReply) {
	g := rs.groups.Group(id)
	if g == nil {
		return wire.CopyReply{Votes: true} // the shards have not started yet
	}
	rs.groups.MembersMu.RLock()
	defer rs.groups.MembersMu.RUnlock()
	m := g.Member()
	if m == nil || !m.InService() {
		want, _ := rs.Wanted(rs.local.Directory(), g, m)
		return wire.CopyReply{Votes: want != nil && want.State == directory.Voter && !g.LogLost.Load()}
	}
	_, led := m.Replica.Leader()
	if !led && m.Store == nil { // a replica on disk applies none of its log until it has a leader
		reply = CopyOf(m).reply(id, dirState)
	}
	reply.Led, reply.Votes = led, m.IsVoter()
	return reply
}

// ServeCopy describes this node's newest copy of a shard to another node.
func (rs *Manager) ServeCopy(body []byte) ([]byte, error) {
	var req wire.CopyRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	if _, ok := rs.local.Directory().Group(directory.GroupID(req.Group)); !ok || directory.GroupID(req.Group) == directory.DirectoryGroup {
		return nil, cloakroom.ErrMalformed
	}
	reply, err := rs.LocalCopy(directory.GroupID(req.Group), rs.groups.DirState())
	if err != nil {
		rs.local.Logger.Error("a copy of a shard cannot be read", "group", directory.GroupID(req.Group).String(), "error", err)
		return nil, cloakroom.ErrUnavailable
	}
	return reply.Append(nil), nil
}

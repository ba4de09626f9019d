package replicas

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wal"
)

// Epochs finds and removes what this node's replicas hold under old key epochs. It is safe for concurrent use.
type Epochs struct {
	Local   *local.Node
	Groups  *groups.Table
	Propose ProposeFunc
	Order   func(context.Context, *directory.Command) error

	mu    sync.Mutex // guards the fields below; held during Forget
	step  uint64     // the step of the key rotation for which marks was recorded
	marks map[*groups.Member]mark
}

// mark tracks one replica's progress in dropping the log entries from before a key rotation.
type mark struct {
	clean uint64 // after this index, neither the log nor the state holds anything encrypted under an old key epoch
	last  uint64 // the applied index at the previous call of Forget
}

// with calls f with the state of the local replica of a shard, if one is in service.
func (e *Epochs) with(shard cloakroom.ShardID, f func(local.EpochMachine)) {
	e.Groups.MembersMu.RLock()
	defer e.Groups.MembersMu.RUnlock()
	if g := e.Groups.Group(directory.ShardGroup(shard)); g != nil {
		if m := g.Member(); m != nil && m.InService() {
			f(m.Machine.(local.EpochMachine))
		}
	}
}

// Count returns the lowest key epoch of the local replica of a shard, and how many of its records are
// below epoch. Both are 0 without a replica.
func (e *Epochs) Count(shard cloakroom.ShardID, epoch cloakroom.Epoch) (lowest cloakroom.Epoch, below int) {
	e.with(shard, func(m local.EpochMachine) { lowest, below = m.Epochs(epoch) })
	return lowest, below
}

// Below returns about limit bytes of the local replica's records below epoch, starting at the record token from.
func (e *Epochs) Below(shard cloakroom.ShardID, epoch cloakroom.Epoch, from cloakroom.RecordToken, limit int) (found []command.Field) {
	e.with(shard, func(m local.EpochMachine) { found = m.Below(epoch, from, limit) })
	return found
}

// Forget takes the next step in replacing all logs and snapshots of this node, and returns nil once none is left from before the
// key rotation's current step, view.Keys.Step. Every node must already encrypt under the key epoch given.
func (e *Epochs) Forget(ctx context.Context, view *directory.View, epoch cloakroom.Epoch) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.step != view.Keys.Step {
		e.step, e.marks = view.Keys.Step, map[*groups.Member]mark{}
	}
	var running []string
	pending := 0
	for id := range view.Groups() {
		m := e.Groups.Group(id).Member()
		switch {
		case m != nil:
			running = append(running, m.Self.ID)
			if !e.forget(ctx, id, m, epoch) {
				pending++
			}
		case view.Lists(id, e.Local.Name):
			pending++
		}
	}
	if pending > 0 {
		return fmt.Errorf("%d of its replicas have yet to replace their logs", pending)
	}
	return e.checkFolders(running)
}

// RemovedDisks returns the sorted names of the removed nodes whose disks may have writes that a shard has lost. Such a
// node gets the present keys in place of its own if it joins again, so a rotation makes its logs unreadable there. A
// node from before a recovery of the directory cannot join with its folder.
func (e *Epochs) RemovedDisks() (nodes []string) {
	dirState := e.Groups.DirState()
	holdings := dirState.Holdings()
	view := dirState.Load()
	for _, h := range holdings {
		s := &view.Shards[h.Shard]
		n, known := view.Node(h.Node)
		leftOut := n.State == directory.Removed && n.Removed <= view.Lineage.Epoch
		mayRejoin := known && !n.Active() && !leftOut
		mayHoldLostWrites := h.OnDisk && s.Loss != nil && h.Generation != s.Generation
		if mayRejoin && mayHoldLostWrites {
			nodes = append(nodes, h.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

// forget reports whether m has replaced its log, and otherwise takes a step towards that.
func (e *Epochs) forget(ctx context.Context, id directory.GroupID, m *groups.Member, epoch cloakroom.Epoch) bool {
	shard, isShard := id.Shard()
	at, marked := e.marks[m]
	if !marked && isShard {
		if lowest, _ := e.Count(shard, epoch); lowest < epoch || e.Groups.Group(id).Member() != m {
			return false
		}
	} else if !marked && m.DirState.Load().Keys.Step < e.step {
		return false
	}
	applied := m.Replica.AppliedIndex()
	if !marked {
		at.clean = applied + 1 // the state may already include an entry that AppliedIndex does not count yet
	}
	e.marks[m] = mark{clean: at.clean, last: applied}
	if m.Replica.Forgotten() >= at.clean {
		return true
	}
	if applied >= at.clean {
		m.Replica.Forget()
	}
	if !marked || applied == at.last {
		e.proposeNoop(ctx, shard, isShard)
	}
	return false
}

// proposeNoop adds an entry to a group, because a replica drops its log only after a later one.
func (e *Epochs) proposeNoop(ctx context.Context, shard cloakroom.ShardID, isShard bool) {
	ctx, cancel := context.WithTimeout(ctx, local.AttemptTimeout)
	defer cancel()
	if isShard {
		e.Propose(ctx, shard, []command.Command{{Kind: command.Time, Value: 1}}) // after a failure, the next Forget tries again
		return
	}
	_ = e.Order(ctx, &directory.Command{NotePositions: &directory.NotePositions{Node: e.Local.Name, Incarnation: e.Local.Incarnation}})
}

// checkFolders removes the directory logs that were set aside, and returns an error if the disk has any other
// log than those of the running replicas. [Manager.RunCleanup] removes the logs of replicas that have left.
func (e *Epochs) checkFolders(running []string) error {
	d := e.Local.Config.Disk
	if d == nil {
		return nil
	}
	if err := removeOldDirectoryLogs(d, e.Groups); err != nil {
		return err
	}
	for _, dir := range []string{d.Dir, d.Shards, filepath.Join(d.Shards, wal.AsideFolder)} {
		entries, err := wal.Folders(d.FS, dir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		for _, entry := range entries {
			if filepath.Base(dir) == wal.AsideFolder {
				return fmt.Errorf("%s holds old logs, until no shard is stopped and every loss is accepted", dir)
			}
			if !slices.Contains(running, entry.Name()) {
				return fmt.Errorf("%s still holds the log %s, which no replica uses", dir, entry.Name())
			}
		}
	}
	return nil
}

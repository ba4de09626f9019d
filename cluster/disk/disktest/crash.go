package disktest

import (
	"maps"
	"path"
	"slices"
)

// Keep decides which of the operations that were not yet durable survive a crash.
type Keep struct {
	pick func(n int) int // nil: all or nothing
	all  bool
}

// Nothing keeps only the operations that were made durable.
func Nothing() Keep { return Keep{} }

// Everything keeps all operations, as when a process is killed without a power cut.
func Everything() Keep { return Keep{all: true} }

// Some keeps a subset that pick chooses; pick returns a number from 0 to n-1. Any of the 512-byte sectors
// of a file's writes may be kept. Of the changes to the names in a folder, a prefix is kept.
func Some(pick func(n int) int) Keep { return Keep{pick: pick} }

func (k Keep) yes() bool { return k.first(1) == 1 }

// first returns how many of n consecutive operations are kept.
func (k Keep) first(n int) int {
	switch {
	case k.pick != nil:
		return k.pick(n + 1)
	case k.all:
		return n
	}
	return 0
}

// Crash returns a new file system with the state after a power cut that followed the first n operations.
// It has all durable operations, and those of the others that keep selects. A file whose name is lost
// does not exist, even if its content was synced. The new file system's history starts with this state.
func (f *FS) Crash(n int, keep Keep) *FS {
	f.mu.Lock()
	ops := slices.Clone(f.ops[:n])
	serial, free := f.serial, f.free
	f.mu.Unlock()
	c := &crash{keep: keep, names: New(), content: map[int]*content{}, folders: map[string][]Op{}}
	for _, op := range ops {
		c.replay(op)
	}
	after := c.end()
	after.serial, after.free = serial, free
	return after
}

// crash replays the recorded operations, and tracks which of them are durable.
type crash struct {
	keep    Keep
	names   *FS // durable names; the content of its files is not used
	content map[int]*content
	folders map[string][]Op // changes to names that are not durable yet, by folder
}

// content is a file's durable bytes, and the changes that a crash may still lose.
type content struct {
	durable []byte
	since   []change // later changes, in order
}

// change is an operation on a file.
type change struct {
	Op
	syncState syncState
}

type syncState uint8

const (
	pending    syncState = iota
	syncFailed           // the next Sync failed, and no later one makes the change durable
	durable              // a Sync succeeded
)

// markPending sets the state of all pending changes, and applies the leading durable ones.
func (c *content) markPending(as syncState) {
	for i := range c.since {
		if c.since[i].syncState == pending {
			c.since[i].syncState = as
		}
	}
	for len(c.since) > 0 && c.since[0].syncState == durable {
		c.apply(c.since[0].Op)
		c.since = c.since[1:]
	}
}

func (c *crash) replay(op Op) {
	switch op.Kind {
	case Create:
		c.content[op.file] = &content{}
		c.note(op)
	case Mkdir, Remove, Rename:
		c.note(op)
	case Write, Truncate:
		c.content[op.file].since = append(c.content[op.file].since, change{Op: op})
	case Sync:
		if op.failed {
			c.content[op.file].markPending(syncFailed)
		} else {
			c.content[op.file].markPending(durable)
		}
	case SyncDir:
		for _, each := range c.folders[op.Path] {
			c.names.applyNameOp(each)
		}
		delete(c.folders, op.Path)
	}
}

func (c *crash) note(op Op) {
	dir := path.Dir(op.Path)
	c.folders[dir] = append(c.folders[dir], op)
}

// end applies the pending operations that keep selects, and returns the resulting file system.
func (c *crash) end() *FS {
	for _, dir := range slices.Sorted(maps.Keys(c.folders)) { // sorted, so that a seed gives the same result every time
		under := c.folders[dir]
		for _, op := range under[:c.keep.first(len(under))] {
			c.names.applyNameOp(op)
		}
	}
	for _, id := range slices.Sorted(maps.Keys(c.content)) {
		file := c.content[id]
		for _, each := range file.since {
			if each.syncState == durable {
				file.apply(each.Op)
			} else {
				file.applySome(each.Op, c.keep)
			}
		}
	}
	c.names.initHistory(func(node *inode) []byte { return slices.Clone(c.content[node.id].durable) })
	return c.names
}

// initHistory drops the files and folders whose parent is missing. It fills the other files by calling
// content, and records operations that create all of them durably.
func (f *FS) initHistory(content func(*inode) []byte) {
	for _, dir := range slices.Sorted(maps.Keys(f.dirs)) { // a folder sorts before its subfolders
		if parent := path.Dir(dir); parent != dir && !f.dirs[parent] {
			delete(f.dirs, dir)
			continue
		}
		f.ops = append(f.ops, Op{Kind: Mkdir, Path: dir}, Op{Kind: SyncDir, Path: path.Dir(dir)})
	}
	for _, name := range slices.Sorted(maps.Keys(f.files)) {
		node := f.files[name]
		if !f.dirs[path.Dir(name)] {
			delete(f.files, name)
			continue
		}
		node.data = content(node)
		f.ops = append(f.ops,
			Op{Kind: Create, Path: name, file: node.id},
			Op{Kind: Write, Path: name, Data: slices.Clone(node.data), file: node.id},
			Op{Kind: Sync, Path: name, file: node.id},
			Op{Kind: SyncDir, Path: path.Dir(name)})
	}
}

// applyNameOp applies an operation that creates, removes or renames a file or folder.
func (f *FS) applyNameOp(op Op) {
	switch op.Kind {
	case Create:
		f.files[op.Path] = &inode{id: op.file}
	case Mkdir:
		f.dirs[op.Path] = true
	case Remove:
		delete(f.files, op.Path)
		delete(f.dirs, op.Path)
	case Rename:
		if node := f.files[op.Path]; node != nil {
			f.files[op.To] = node
			delete(f.files, op.Path)
		} else if f.dirs[op.Path] {
			renameTree(f.files, f.dirs, op.Path, op.To)
		}
	}
}

func (c *content) apply(op Op) {
	if op.Kind == Truncate {
		c.durable = resize(slices.Clone(c.durable), op.Size)
		return
	}
	c.durable = writeAt(c.durable, op.Data, op.Off)
}

// sector is the unit that a disk writes atomically.
const sector = 512

// applySome applies the parts of op that keep selects.
func (c *content) applySome(op Op, keep Keep) {
	if op.Kind == Truncate {
		if keep.yes() {
			c.apply(op)
		}
		return
	}
	for len(op.Data) > 0 {
		n := min(len(op.Data), int(sector-op.Off%sector))
		if keep.yes() {
			c.apply(Op{Kind: Write, Off: op.Off, Data: op.Data[:n]})
		}
		op.Off, op.Data = op.Off+int64(n), op.Data[n:]
	}
}

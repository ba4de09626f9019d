package replica

import (
	"fmt"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// diskLog is the log of a replica with a store. All entries are on disk. Only the tail is also in
// memory: the entries that the machine has not applied, and a few that followers are about to
// ask for. So applying never depends on a read from the disk.
//
// The tail shares the data of its entries with raft; neither may modify it.
type diskLog struct {
	owner   *Replica
	store   Store
	budget  int
	writeMu chan struct{} // held while the store is written
	full    chan struct{} // signalled when a snapshot is due

	storingSince atomic.Pointer[time.Duration] // the uptime at which raft's main loop began to store entries; nil if it stores none

	mu         sync.RWMutex
	limit      int         // bytes above which nothing is stored
	first      uint64      // index of entries[0]
	entries    []entryInfo // describes every entry of the log
	end        int64       // the offset of the next entry
	tail       []raft.Log  // the newest entries
	unreadable uint64      // the highest index that the store could not read
	closed     bool

	idleEnd   int64 // end at the last tick
	idleTicks int   // consecutive ticks in which the log has hardly grown
}

// entryInfo is the part of every entry that stays in memory.
type entryInfo struct {
	term   uint64
	offset int64 // bytes of all entries before it, deleted ones included
}

const (
	// followerTail is how many bytes of applied entries stay in memory while the group is being written to. The slower follower
	// usually lags by less than that, so its entries need not be read from disk.
	followerTail = 1 << 20
	// recordOverhead is roughly how many bytes the store adds to an entry.
	recordOverhead = 64
)

func newDiskLog(r *Replica) *diskLog {
	return &diskLog{owner: r, store: r.cfg.Store, budget: r.cfg.LogBudget,
		writeMu: make(chan struct{}, 1), full: make(chan struct{}, 1)}
}

func entrySize(log *raft.Log) int { return recordOverhead + len(log.Data) + len(log.Extensions) }

// load reads the log from the store. It may exceed the budget, since the store deletes only whole files
// and the budget may have been lowered. load then drops entries that the snapshot covers, and raises
// the limit so that the remaining ones fit.
func (l *diskLog) load() error {
	covered := l.snapshot().Index
	err := l.store.Replay(func(log *raft.Log) error {
		found, err := configurationsIn([]*raft.Log{log})
		if err != nil {
			return err
		}
		l.owner.members.stored(found)
		l.appendInfo(log)
		if log.Index > covered {
			l.tail = append(l.tail, *log)
		}
		return nil
	})
	if used, _ := l.size(); err == nil && used >= maxThreshold(l.budget) {
		err = l.DeleteRange(l.first, min(covered, l.last()-max(l.retained(), 1)))
	}
	used, _ := l.size()
	l.limit = max(2*l.budget, used+l.budget) // a new leader must store an entry before it can take a snapshot
	return err
}

// FirstIndex implements raft.LogStore.
func (l *diskLog) FirstIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.first, nil
}

// LastIndex implements raft.LogStore.
func (l *diskLog) LastIndex() (uint64, error) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	return l.last(), nil
}

// GetLog implements raft.LogStore. An entry that cannot be read back counts as compacted: the
// machine has applied it, so a follower that lacks it can be sent the state.
func (l *diskLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	held, inTail := l.holds(index), l.inTail(index)
	if inTail != nil {
		*log = *inTail
	}
	l.mu.RUnlock()
	switch {
	case inTail != nil:
		return nil
	case !held:
		return raft.ErrLogNotFound
	}
	err := l.store.GetLog(index, log)
	if err != nil && err != raft.ErrLogNotFound {
		l.repair(index, err)
		return raft.ErrLogNotFound
	}
	return err
}

// repair requests a snapshot that covers an unreadable entry, and the replacement of all log files.
// Otherwise the next start would find the damage and retire the replica.
func (l *diskLog) repair(index uint64, reason error) {
	l.mu.Lock()
	l.unreadable = max(l.unreadable, index)
	l.mu.Unlock()
	if r := l.owner; !r.forgetting.Swap(true) {
		r.cfg.Logger.Warn("cannot read an entry of the log on disk; replacing the log with a snapshot", "group", r.cfg.Group, "error", reason)
	}
	l.signal()
}

// StoreLog implements raft.LogStore.
func (l *diskLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore. It appends to memory first, where the limit is checked, and then
// to disk. That is safe because raft reads none of the entries before StoreLogs returns.
func (l *diskLog) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	if err := l.append(logs); err != nil {
		return err
	}
	l.storingSince.Store(new(l.owner.cfg.Uptime()))
	defer l.storingSince.Store(nil)
	write := l.write
	if l.owner.mayAbandon(logs) {
		write = l.writeWithTimeout
	}
	if err := write(logs); err != nil {
		l.drop(logs[0].Index, logs[len(logs)-1].Index)
		return diskFull(err)
	}
	if l.owner.alone() {
		l.trim(0)
	} else {
		l.trim(followerTail)
	}
	l.signal()
	return nil
}

// append adds entries to the tail, all or none.
func (l *diskLog) append(logs []*raft.Log) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return errLogClosed
	}
	used, size := l.bytesFrom(l.first), 0
	for _, log := range logs {
		size += entrySize(log)
	}
	if next := logs[0].Index; used > 0 && next != l.last()+1 {
		return fmt.Errorf("store log: index %d after %d", next, l.last())
	}
	if used > 0 && used+size > l.limit {
		return fmt.Errorf("store log: %w: %d bytes used, budget %d", errLogFull, used, l.budget)
	}
	for _, log := range logs {
		l.appendInfo(log)
		l.tail = append(l.tail, *log)
	}
	return nil
}

// appendInfo appends the entryInfo of an entry. The caller holds mu.
func (l *diskLog) appendInfo(log *raft.Log) {
	if len(l.entries) == 0 {
		l.first = log.Index
	}
	l.entries = append(l.entries, entryInfo{log.Term, l.end})
	l.end += int64(entrySize(log))
}

func (l *diskLog) write(logs []*raft.Log) error {
	l.writeMu <- struct{}{}
	defer func() { <-l.writeMu }()
	return l.store.StoreLogs(logs)
}

// DeleteRange implements raft.LogStore. It deletes on disk first, because a restart could not continue
// from a log that is longer on disk than raft believed.
func (l *diskLog) DeleteRange(from, to uint64) error {
	l.writeMu <- struct{}{}
	defer func() { <-l.writeMu }()
	if err := l.store.DeleteRange(from, to); err != nil {
		return diskFull(err)
	}
	l.drop(from, to)
	return nil
}

// drop takes a range at either end of the log out of memory.
func (l *diskLog) drop(from, to uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	from, to = max(from, l.first), min(to, l.last())
	if len(l.entries) == 0 || from > to {
		return
	}
	l.tail = slices.DeleteFunc(l.tail, func(log raft.Log) bool { return from <= log.Index && log.Index <= to })
	switch {
	case from == l.first && to == l.last():
		l.first, l.entries = 0, nil
	case from == l.first:
		l.first, l.entries = to+1, slices.Clone(l.entries[to+1-l.first:])
	default:
		l.end, l.entries = l.entries[from-l.first].offset, l.entries[:from-l.first]
	}
}

// trim drops applied entries from the tail until it has at most keep bytes. The newest entry
// stays, because an idle leader reads it twice a second.
func (l *diskLog) trim(keep int) {
	applied := l.owner.fsm.lastApplied()
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.tail) > 1 && l.tail[0].Index <= applied && l.bytesFrom(l.tail[0].Index) > keep {
		l.tail[0] = raft.Log{}
		l.tail = l.tail[1:]
	}
	if cap(l.tail) > 64 && len(l.tail) == 1 {
		l.tail = slices.Clone(l.tail) // after load, the backing array may be as large as the whole log
	}
}

// signal asks for a snapshot if one is due.
func (l *diskLog) signal() {
	if l.snapshotDue() {
		select {
		case l.full <- struct{}{}:
		default:
		}
	}
}

func (l *diskLog) due() chan struct{} { return l.full }

func (l *diskLog) snapshotDue() bool {
	applied, snapshot := l.owner.fsm.lastApplied(), l.snapshot()
	b := l.bounds(snapshot)
	l.mu.RLock()
	defer l.mu.RUnlock()
	// Entries that are not applied yet have not added to the state's size, so they do not count against full, which depends on it.
	used, waiting := l.bytesFrom(l.first), l.bytesFrom(applied+1)
	idle := l.idleTicks >= idleAfter && l.bytesFrom(snapshot.Index+1)-waiting >= b.idle && !l.owner.Full()
	return used >= maxThreshold(l.budget) || used-waiting >= b.full || l.unreadable > snapshot.Index || idle
}

// tick is called once a second. It frees what the log has kept for followers, and notices when a burst of writes has ended.
func (l *diskLog) tick() {
	l.trim(0)
	l.mu.Lock()
	l.idleTicks++
	if l.end-l.idleEnd > idleGrowth {
		l.idleTicks = 0
	}
	l.idleEnd = l.end
	l.mu.Unlock()
	l.signal()
}

func (l *diskLog) retained() uint64 {
	keep := l.bounds(l.snapshot()).retained
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := len(l.entries)
	return uint64(n - sort.Search(n, func(i int) bool { return l.end-l.entries[i].offset <= int64(keep) }))
}

func (l *diskLog) bounds(snapshot raft.SnapshotMeta) bounds {
	state := snapshot.Size
	if size := l.owner.cfg.StateSize; size != nil {
		state = size()
	}
	return diskBounds(l.budget, state, snapshot.Size)
}

// snapshot describes the newest snapshot in the store. It is zero if there is none.
func (l *diskLog) snapshot() raft.SnapshotMeta {
	if newest, err := l.store.Snapshots().List(); err == nil && len(newest) > 0 {
		return *newest[0]
	}
	return raft.SnapshotMeta{}
}

func (l *diskLog) term(index uint64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if !l.holds(index) {
		return 0
	}
	return l.entries[index-l.first].term
}

// nextForMachine searches only the tail, which has all entries that are not applied yet.
func (l *diskLog) nextForMachine(after, last uint64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for i := range l.tail {
		if log := &l.tail[i]; after < log.Index && log.Index <= last && forMachine(log.Type) {
			return log.Index
		}
	}
	return 0
}

func (l *diskLog) size() (used, memory int) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if len(l.tail) > 0 {
		memory = l.bytesFrom(l.tail[0].Index)
	}
	return l.bytesFrom(l.first), memory
}

func (l *diskLog) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.first, l.entries, l.tail, l.closed = 0, nil, nil, true
}

// last returns the newest index, 0 for none. The caller of last, holds, inTail and bytesFrom must hold mu.
func (l *diskLog) last() uint64 { return l.first + uint64(max(len(l.entries)-1, 0)) }

func (l *diskLog) holds(index uint64) bool {
	return index >= l.first && index-l.first < uint64(len(l.entries))
}

// inTail returns the entry at index if it is in the tail, or nil.
func (l *diskLog) inTail(index uint64) *raft.Log {
	if len(l.tail) == 0 || index < l.tail[0].Index || index > l.last() {
		return nil
	}
	return &l.tail[index-l.tail[0].Index]
}

// bytesFrom returns the size of the entries from index on.
func (l *diskLog) bytesFrom(index uint64) int {
	if index = max(index, l.first); !l.holds(index) {
		return 0
	}
	return int(l.end - l.entries[index-l.first].offset)
}

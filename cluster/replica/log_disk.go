package replica

import (
	"fmt"
	"math"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// diskLog is the log of a replica with a store. All entries are on disk. Only the tail is also in
// memory: the newest entries, which the machine and the followers are about to ask for.
//
// The tail shares the data of its entries with raft; neither may modify it.
type diskLog struct {
	owner   *Replica
	store   Store
	writeMu chan struct{} // held while the store is written
	full    chan struct{} // signalled when a snapshot is due

	storingSince atomic.Pointer[time.Duration] // the uptime at which raft's main loop began to store entries; nil if it stores none

	mu         sync.RWMutex
	loaded     int            // bytes of the log at the start
	first      uint64         // index of entries[0]
	entries    []entryInfo    // describes every entry of the log
	types      []raft.LogType // of the same entries; in entryInfo, each would take eight bytes
	end        int64          // the offset of the next entry
	tail       []raft.Log     // the newest entries
	ahead      []raft.Log     // entries that were read from disk, and that the machine applies next
	unreadable uint64         // the highest index that the store could not read
	closed     bool

	idleEnd   int64 // end at the last tick
	idleTicks int   // consecutive ticks in which the log has hardly grown, and the machine was not behind
	lowDisk   bool  // at the last tick, the disk lacked the room for a log that grows with the state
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
	// maxTail bounds the tail. A machine that is further behind gets its entries from disk.
	maxTail = 4 << 20
	// deleteStep is how many bytes of old entries are deleted while writes wait. Each file of 1 MiB costs an fsync.
	deleteStep = 8 << 20
	// recordOverhead is roughly how many bytes the store adds to an entry.
	recordOverhead = 64
)

func newDiskLog(r *Replica) *diskLog {
	return &diskLog{owner: r, store: r.cfg.Store, writeMu: make(chan struct{}, 1), full: make(chan struct{}, 1)}
}

func entrySize(log *raft.Log) int { return recordOverhead + len(log.Data) + len(log.Extensions) }

// load lists the entries of the store. The log may exceed its budget, since the store deletes only whole files
// and the budget may have been lowered. load then drops entries that the snapshot covers.
func (l *diskLog) load() error {
	err := l.store.Headers(func(header raft.Log, size int) error {
		l.appendInfo(&header, recordOverhead+size)
		if header.Type != raft.LogConfiguration {
			return nil
		}
		var entry raft.Log
		if err := l.store.GetLog(header.Index, &entry); err != nil {
			return err
		}
		found, err := configurationsIn([]*raft.Log{&entry})
		l.owner.members.stored(found)
		return err
	})
	if used, _ := l.size(); err == nil && used >= maxThreshold(l.owner.cfg.LogBudget) {
		err = l.DeleteRange(l.first, min(l.snapshot().Index, l.last()-max(l.retained(), 1)))
	}
	l.loaded, _ = l.size()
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
		l.owner.sendEarly(logs)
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
	size := 0
	for _, log := range logs {
		size += entrySize(log)
	}
	if err := l.checkRoom(size); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		return errLogClosed
	}
	if next := logs[0].Index; len(l.entries) > 0 && next != l.last()+1 {
		return fmt.Errorf("store log: index %d after %d", next, l.last())
	}
	for _, log := range logs {
		l.appendInfo(log, entrySize(log))
		l.tail = append(l.tail, *log)
	}
	return nil
}

// appendInfo appends the entryInfo of an entry. The caller holds mu.
func (l *diskLog) appendInfo(log *raft.Log, size int) {
	if len(l.entries) == 0 {
		l.first = log.Index
	}
	l.entries = append(l.entries, entryInfo{log.Term, l.end})
	l.types = append(l.types, log.Type)
	l.end += int64(size)
}

func (l *diskLog) write(logs []*raft.Log) error {
	l.writeMu <- struct{}{}
	defer func() { <-l.writeMu }()
	return l.store.StoreLogs(logs)
}

// DeleteRange implements raft.LogStore. Entries that the snapshot covers go in steps, so that writes can pass in
// between.
func (l *diskLog) DeleteRange(from, to uint64) error {
	covered := min(to, l.snapshot().Index)
	first, _ := l.FirstIndex()
	for step := l.stepEnd(); from <= first && step < covered; step = l.stepEnd() {
		if err := l.delete(from, step); err != nil {
			return err
		}
	}
	return l.delete(from, to)
}

// stepEnd returns the index of the first entry that begins at least deleteStep bytes into the log. If that is the last
// or none, it returns the highest possible index.
func (l *diskLog) stepEnd() uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	n := sort.Search(len(l.entries), func(i int) bool { return l.entries[i].offset-l.entries[0].offset >= deleteStep })
	if n >= len(l.entries)-1 {
		return math.MaxUint64
	}
	return l.first + uint64(n)
}

// delete deletes on disk first, because a restart could not continue from a log that is longer on disk than raft
// believed.
func (l *diskLog) delete(from, to uint64) error {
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
	l.ahead = nil
	switch {
	case from == l.first && to == l.last():
		l.clear()
	case from == l.first:
		l.entries = slices.Clone(l.entries[to+1-l.first:])
		l.types = slices.Clone(l.types[to+1-l.first:])
		l.first = to + 1
	default:
		l.end = l.entries[from-l.first].offset
		l.entries = l.entries[:from-l.first]
		l.types = l.types[:from-l.first]
	}
}

// trim drops applied entries from the tail until it has at most keep bytes, and any until it has at most maxTail.
// The newest entry stays.
func (l *diskLog) trim(keep int) {
	applied := l.owner.fsm.lastApplied()
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.tail) > 1 {
		size := l.bytesFrom(l.tail[0].Index)
		needed := l.tail[0].Index > applied || size <= keep
		if needed && size <= maxTail {
			break
		}
		l.tail[0] = raft.Log{}
		l.tail = l.tail[1:]
	}
	if cap(l.tail) > 64 && len(l.tail) == 1 {
		l.tail = slices.Clone(l.tail) // the backing array may have held thousands of entries
	}
}

func (l *diskLog) term(index uint64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	if !l.holds(index) {
		return 0
	}
	return l.entries[index-l.first].term
}

func (l *diskLog) nextForMachine(after, last uint64) uint64 {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for index := max(after+1, l.first); index <= last && l.holds(index); index++ {
		if forMachine(l.types[index-l.first]) {
			return index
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
	l.clear()
	l.closed = true
}

// clear takes all entries out of memory. The caller holds mu.
func (l *diskLog) clear() {
	l.first = 0
	l.entries = nil
	l.types = nil
	l.tail = nil
	l.ahead = nil
}

// last returns the newest index, 0 for none. The caller of last, holds and bytesFrom must hold mu.
func (l *diskLog) last() uint64 { return l.first + uint64(max(len(l.entries)-1, 0)) }

func (l *diskLog) holds(index uint64) bool {
	return index >= l.first && index-l.first < uint64(len(l.entries))
}

// bytesFrom returns the size of the entries from index on.
func (l *diskLog) bytesFrom(index uint64) int {
	if index = max(index, l.first); !l.holds(index) {
		return 0
	}
	return int(l.end - l.entries[index-l.first].offset)
}

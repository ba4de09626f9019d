package replica

import (
	"fmt"
	"sort"

	"github.com/hashicorp/raft"
)

// signal asks for a snapshot if one is due.
func (l *diskLog) signal() {
	if l.pressure() >= snapshotDue {
		select {
		case l.full <- struct{}{}:
		default:
		}
	}
}

func (l *diskLog) due() chan struct{} { return l.full }

func (l *diskLog) pressure() pressure {
	applied := l.owner.fsm.lastApplied()
	snapshot := l.snapshot()
	u := logUsage{grows: l.owner.cfg.GrowLog}
	u.fixed, u.grown = l.bounds(snapshot)
	l.mu.RLock()
	defer l.mu.RUnlock()
	unapplied := l.bytesFrom(applied + 1)
	u.used = l.bytesFrom(l.first)
	u.applied = u.used - unapplied
	u.entries = int(applied + 1 - l.first)
	u.lowDisk = l.lowDisk
	sinceSnapshot := l.bytesFrom(snapshot.Index+1) - unapplied
	idle := l.idleTicks >= idleAfter && sinceSnapshot >= u.grown.idle && !l.owner.Full()
	u.early = idle || l.unreadable > snapshot.Index
	return u.pressure()
}

// tick is called once a second. It frees what the log has kept for followers, and notices when a burst of writes has
// ended.
func (l *diskLog) tick() {
	l.trim(0)
	lowDisk := l.lacksRoomToGrow()
	applied := l.owner.fsm.lastApplied()
	l.mu.Lock()
	l.idleTicks++
	if replaying := l.bytesFrom(applied+1) > idleGrowth; replaying || l.end-l.idleEnd > idleGrowth {
		l.idleTicks = 0
	}
	l.idleEnd = l.end
	l.ahead = nil
	l.lowDisk = lowDisk
	l.mu.Unlock()
	l.signal()
}

// lacksRoomToGrow reports whether a log beyond its fixed bounds should get its snapshot now, while that still fits on
// the disk. The room is for the snapshot, and for what all logs of the node add until it is this replica's turn.
func (l *diskLog) lacksRoomToGrow() bool {
	snapshot := l.snapshot()
	fixed, _ := l.bounds(snapshot)
	used, _ := l.size()
	return used >= fixed.full && !l.store.Fits(2*l.stateSize(snapshot))
}

func (l *diskLog) retained() uint64 {
	fixed, b := l.bounds(l.snapshot())
	l.mu.RLock()
	defer l.mu.RUnlock()
	keep := b.retained
	if l.lowDisk {
		keep = fixed.retained
	}
	n := len(l.entries)
	return uint64(n - sort.Search(n, func(i int) bool { return l.end-l.entries[i].offset <= int64(keep) }))
}

func (l *diskLog) budget() int {
	_, b := l.bounds(l.snapshot())
	return b.budget
}

// checkRoom returns errLogFull if size more bytes must not be stored. A leader's writers wait at the budget, but a
// follower cannot slow its leader down. And a new leader must store an entry before it can take a snapshot, however
// long its log was at the start.
func (l *diskLog) checkRoom(size int) error {
	limit := max(l.budget(), l.loaded) + l.owner.cfg.LogBudget
	applied := l.owner.fsm.lastApplied()
	l.mu.RLock()
	defer l.mu.RUnlock()
	used := l.bytesFrom(l.first)
	counted := used + size
	if l.owner.cfg.GrowLog {
		// A follower that catches up receives entries before they add to its state. raft's queue for the machine bounds
		// those.
		counted = used - l.bytesFrom(applied+1)
	}
	if used > 0 && counted > limit {
		return fmt.Errorf("store log: %w: %d bytes used, limit %d", errLogFull, used, limit)
	}
	return nil
}

// bounds returns the bounds that Config.LogBudget sets, and those in force. They differ only if the log grows with the
// state.
func (l *diskLog) bounds(snapshot raft.SnapshotMeta) (fixed, b bounds) {
	state := l.stateSize(snapshot)
	fixed = diskBounds(l.owner.cfg.LogBudget, state, snapshot.Size)
	if !l.owner.cfg.GrowLog {
		return fixed, fixed
	}
	return fixed, grownBounds(fixed, state, snapshot.Size, state-l.owner.fsm.snapshotState.Load())
}

func (l *diskLog) stateSize(snapshot raft.SnapshotMeta) int64 {
	if size := l.owner.cfg.StateSize; size != nil {
		return size()
	}
	return snapshot.Size
}

// snapshot describes the newest snapshot in the store. It is zero if there is none.
func (l *diskLog) snapshot() raft.SnapshotMeta {
	if newest, err := l.store.Snapshots().List(); err == nil && len(newest) > 0 {
		return *newest[0]
	}
	return raft.SnapshotMeta{}
}

package groups

import (
	"errors"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/internal/local"
)

// frozenTicks is how long a check of the disk may take before the disk counts as frozen.
const frozenTicks = 5

// ErrDiskFrozen is the fault of a disk that finishes no write.
var ErrDiskFrozen = errors.New("it has finished no write for five seconds")

// diskState is the result of the checks of this node's disk.
type diskState struct {
	free atomic.Uint64 // bytes at the last check

	mu       sync.Mutex
	fault    error // of the last check that has ended
	checking bool
	begun    int64 // the tick at which the running check began

	syncing      bool          // TimeSync is running
	syncingSince time.Duration // an uptime
	syncs        SyncTimes
}

// SyncTimes are the durations of the latest fsyncs that have checked the disk, newest first. They are 0 at first.
type SyncTimes [10]time.Duration

// recentSyncs is how many fsyncs show that the speed of a disk has changed.
const recentSyncs = 3

// Shortest returns the least of the recent times.
func (s SyncTimes) Shortest() time.Duration { return slices.Min(s[:recentSyncs]) }

// Longest returns the greatest of the recent times. It leaves out those in which the disk was frozen: that fault is over, and says
// nothing about the next fsync.
func (s SyncTimes) Longest() (longest time.Duration) {
	for _, took := range s[:recentSyncs] {
		if took < frozenTicks*local.TickInterval {
			longest = max(longest, took)
		}
	}
	return longest
}

// Usual returns the time that eight of the ten fsyncs have reached.
func (s SyncTimes) Usual() time.Duration {
	slices.Sort(s[:])
	return s[2]
}

// CheckDisk runs one check of the disk, and keeps its result. Only one goroutine may call it.
func (gs *Table) CheckDisk(check func() error) {
	d := &gs.disk
	d.mu.Lock()
	d.checking = true
	d.begun = gs.local.Ticks()
	d.mu.Unlock()

	d.free.Store(gs.measureFreeDisk())
	err := check()

	d.mu.Lock()
	defer d.mu.Unlock()
	d.checking = false
	d.fault = err
}

// DiskFault returns the error with which this node's disk has failed or frozen, or nil. It does not touch the disk.
func (gs *Table) DiskFault() error {
	d := &gs.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.checking && gs.local.Ticks()-d.begun >= frozenTicks {
		return ErrDiskFrozen
	}
	return d.fault
}

// FreeDisk returns the free bytes in this node's folder, or math.MaxUint64 if that is unknown. For a frozen disk it returns
// the figure of the last check, because each caller would wait for as long as the disk hangs.
func (gs *Table) FreeDisk() uint64 {
	if errors.Is(gs.DiskFault(), ErrDiskFrozen) {
		return gs.disk.free.Load()
	}
	return gs.measureFreeDisk()
}

func (gs *Table) measureFreeDisk() uint64 {
	disk := gs.local.Config.Disk
	if disk == nil {
		return math.MaxUint64
	}
	free, err := disk.FS.Free(disk.Dir)
	if err != nil {
		return math.MaxUint64
	}
	return free
}

// TimeSync calls fsync, and records how long it takes. Only one goroutine may call it at a time.
func (gs *Table) TimeSync(fsync func() error) error {
	d := &gs.disk
	d.mu.Lock()
	d.syncing = true
	d.syncingSince = gs.local.Uptime()
	d.mu.Unlock()

	err := fsync()

	d.mu.Lock()
	defer d.mu.Unlock()
	copy(d.syncs[1:], d.syncs[:])
	d.syncs[0] = gs.local.Uptime() - d.syncingSince
	d.syncing = false
	return err
}

// SyncTimes returns what [Table.TimeSync] has recorded.
func (gs *Table) SyncTimes() SyncTimes {
	d := &gs.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.syncs
}

// SyncTime returns how long an fsync may take now: the longest of the recent ones, and of one that has not ended.
// It returns 0 if the disk has a fault, because nobody should wait for it then.
func (gs *Table) SyncTime() time.Duration {
	if gs.DiskFault() != nil {
		return 0
	}
	d := &gs.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.syncing {
		return d.syncs.Longest()
	}
	return max(d.syncs.Longest(), gs.local.Uptime()-d.syncingSince)
}

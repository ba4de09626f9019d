package groups

import (
	"errors"
	"sync"
)

// frozenTicks is how long a check of the disk may take before the disk counts as frozen.
const frozenTicks = 5

// ErrDiskFrozen is the fault of a disk that finishes no write.
var ErrDiskFrozen = errors.New("it has finished no write for five seconds")

// diskState is the result of the checks of this node's disk.
type diskState struct {
	mu       sync.Mutex
	fault    error // of the last check that has ended
	checking bool
	begun    int64 // the tick at which the running check began
}

// CheckDisk runs one check of the disk, and keeps its result. Only one goroutine may call it.
func (gs *Table) CheckDisk(check func() error) {
	d := &gs.disk
	d.mu.Lock()
	d.checking, d.begun = true, gs.local.Ticks()
	d.mu.Unlock()
	err := check()
	d.mu.Lock()
	defer d.mu.Unlock()
	d.checking, d.fault = false, err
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

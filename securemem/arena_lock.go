package securemem

import (
	"sync"
	"unsafe"
)

// An arena whose whole limit cannot be locked locks its chunks as it uses them, until the kernel refuses.

// groupLockLimit is the lockable memory from which a step is a group, and not a chunk. Locking a single chunk
// costs its group the large page.
const groupLockLimit = 64 << 20

// lockStepFor returns how many bytes an arena locks at a time, or 0 if it must lock none.
func lockStepFor(mode LockMode, lockable int64) int {
	switch {
	case mode != LockAuto:
		return 0
	case lockable < groupLockLimit:
		return chunkBytes
	}
	return groupBytes
}

// recordLocks is global because RLIMIT_MEMLOCK is one limit for the whole process, and `cloakroom dev` runs several
// nodes in one. With a table for each [Memory], the records of one node could use up the limit that another needs
// for its keys.
var recordLocks = lockTable{locked: map[span]*lockStep{}, waiting: map[span]*lockStep{}}

// lockTable has the steps that hold records. It is safe for concurrent use.
type lockTable struct {
	mu      sync.Mutex
	locked  map[span]*lockStep
	waiting map[span]*lockStep // the kernel has refused to lock these
}

// lockStep describes a part of an arena that is locked or unlocked as a whole.
type lockStep struct {
	arena  *Arena
	chunks int // in use
}

// stepOf returns the step around a chunk of r. It returns false if r is not locked in steps.
func (a *Arena) stepOf(r *arenaRegion, chunk unsafe.Pointer) (span, bool) {
	if a.lockStep == 0 || r.prot.locked() {
		return span{}, false
	}
	from := int(uintptr(chunk)-r.mem.addr()) / a.lockStep * a.lockStep
	return spanOf(r.mem.bytes()[from:min(from+a.lockStep, r.mem.n)]), true
}

// add counts a further chunk in a step, and locks the step if it can.
func (t *lockTable) add(a *Arena, mem span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.find(mem) == nil {
		t.waiting[mem] = &lockStep{arena: a}
	}
	t.find(mem).chunks++
	t.lockWaiting()
}

// remove undoes add. A step without chunks leaves its share of the limit to those that wait.
func (t *lockTable) remove(mem span) {
	t.mu.Lock()
	defer t.mu.Unlock()
	step := t.find(mem)
	step.chunks--
	if step.chunks == 0 {
		t.forget(mem)
		t.lockWaiting()
	}
}

// removeArena forgets all steps of an arena. Call it before its regions are unmapped.
func (t *lockTable) removeArena(a *Arena) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, steps := range []map[span]*lockStep{t.locked, t.waiting} {
		for mem, step := range steps {
			if step.arena == a {
				t.forget(mem)
			}
		}
	}
	t.lockWaiting()
}

// mapRegion calls the function [mapRegion]. A locked region gets its part of the limit before any step does:
// all steps are unlocked while it is mapped, and as many as still fit are then locked again.
func (t *lockTable) mapRegion(purpose string, n, align int, prot protection) (*region, error) {
	if !prot.locked() {
		return mapRegion(purpose, n, align, prot)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unlockAll()
	reg, err := mapRegion(purpose, n, align, prot)
	t.lockWaiting()
	return reg, err
}

// otherBytes subtracts the steps from the result of lockedByProcess.
func (t *lockTable) otherBytes(lockedByProcess func() int64) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	bytes := lockedByProcess()
	for mem := range t.locked {
		bytes -= int64(mem.n)
	}
	return max(bytes, 0)
}

// bytesOf returns the size of an arena's locked steps, and that of its chunks in the other steps.
func (t *lockTable) bytesOf(a *Arena) (locked, waiting int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for mem, step := range t.locked {
		if step.arena == a {
			locked += int64(mem.n)
		}
	}
	for _, step := range t.waiting {
		if step.arena == a {
			waiting += int64(step.chunks) * chunkBytes
		}
	}
	return locked, waiting
}

// The following methods need t.mu.

func (t *lockTable) find(mem span) *lockStep {
	if step := t.locked[mem]; step != nil {
		return step
	}
	return t.waiting[mem]
}

func (t *lockTable) forget(mem span) {
	if t.locked[mem] != nil {
		unlock(mem.bytes())
	}
	delete(t.locked, mem)
	delete(t.waiting, mem)
}

func (t *lockTable) unlockAll() {
	for mem, step := range t.locked {
		unlock(mem.bytes())
		t.waiting[mem] = step
	}
	clear(t.locked)
}

func (t *lockTable) lockWaiting() {
	for mem, step := range t.waiting {
		if lockOnFault(mem.bytes()) != nil {
			return
		}
		delete(t.waiting, mem)
		t.locked[mem] = step
	}
}

// Unlocked returns the bytes of the chunks that slabs hold, and that can reach swap.
func (a *Arena) Unlocked() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.memory.mode == LockOff {
		return a.allocated
	}
	_, waiting := recordLocks.bytesOf(a)
	return waiting
}

package api

import (
	"sync/atomic"
	"time"
)

const (
	// pageBodyBytes is the size above which a read takes turns for the processor: a little over 200 ids.
	pageBodyBytes = 8 << 10
	// pagesPerCore is how many requests a principal may have for each core. Beyond that, its pages take turns too
	// while another principal is present.
	pagesPerCore = 16
	// maxCoreWait is how long a request waits for cores in all. It then runs without a turn, and is never refused.
	maxCoreWait = time.Second
	// maxAuditTime is how long a turn outlasts a wait for the audit log. A write to the page cache takes far less.
	// If each such write ended the turn, all waiting requests would begin, and use up the guarded memory.
	maxAuditTime = time.Millisecond
)

// coreTurn is a request's use of [cores]. Any goroutine may call leave.
type coreTurn struct {
	cores *cores
	held  atomic.Bool

	owner   *principal // nil: the request neither reads nor writes people
	arrived time.Time
	waited  time.Duration
	audit   *time.Timer // calls leave; set while a request with a turn waits for the audit log
}

// begin counts a request that reads or writes people.
func (t *coreTurn) begin(owner *principal, arrived time.Time) {
	t.owner = owner
	t.arrived = arrived
	owner.inFlight.Add(1)
	t.cores.note(owner, arrived)
}

// takeFor waits for a turn, if a read with a body of that length needs one.
func (t *coreTurn) takeFor(length int) {
	large := length > pageBodyBytes
	manyPages := t.owner.inFlight.Load() > int64(pagesPerCore*t.cores.count)
	if large || (manyPages && t.cores.shared()) {
		t.take(large)
	}
}

// take waits for a turn, unless the request has one or has waited long enough.
func (t *coreTurn) take(large bool) {
	if t.held.Load() || t.waited >= maxCoreWait {
		return
	}
	began := time.Now()
	w := &coreWaiter{owner: t.owner, arrived: t.arrived, large: large}
	t.held.Store(t.cores.acquire(w, maxCoreWait-t.waited))
	t.waited += time.Since(began)
}

// leave ends the turn, if there is one. t may be nil.
func (t *coreTurn) leave() {
	if t != nil && t.held.CompareAndSwap(true, false) {
		t.cores.release()
	}
}

// BeginAudit implements [gate.Core].
func (t *coreTurn) BeginAudit() {
	if t.held.Load() {
		t.audit = time.AfterFunc(maxAuditTime, t.leave) // EndAudit stops the timer
	}
}

// EndAudit implements [gate.Core].
func (t *coreTurn) EndAudit() {
	if t.audit != nil {
		t.audit.Stop()
		t.audit = nil
	}
}

// end prepares t for the next request.
func (t *coreTurn) end() {
	t.leave()
	if t.owner != nil {
		t.owner.inFlight.Add(-1)
	}
	t.owner = nil
	t.waited = 0
}

package api

import (
	"runtime"
	"time"

	"cloakroom/securemem"
)

const (
	// bulkBytes is the size above which a batch is bulk work: about 500 people.
	bulkBytes = 64 << 10
	// usualBulkBytes is the buffer that a batch of `cloakroom import` takes.
	usualBulkBytes = 512 << 10
	// maxBulkWait keeps a stalled upload from blocking other batches.
	maxBulkWait = time.Second
)

// newBulkSlots returns a semaphore for the large batches that may run beside reads. It leaves the reads half of the
// cores, and half of the guarded memory for bodies. Otherwise each read would queue behind the batches for a buffer.
func newBulkSlots(pool *securemem.Pool) chan struct{} {
	return make(chan struct{}, max(1, min(runtime.GOMAXPROCS(0)/2, pool.MaxBuffer()/usualBulkBytes)))
}

// awaitBulkSlot makes a large batch wait for the bulkSlots semaphore while reads are active. It never refuses a batch.
func (x *exchange) awaitBulkSlot() {
	s, length := x.server, x.r.ContentLength
	if x.call.body != MaxBatchBody || length >= 0 && length <= bulkBytes || !s.reads.Active() {
		return
	}
	timeout := time.NewTimer(maxBulkWait)
	defer timeout.Stop()
	select {
	case s.bulkSlots <- struct{}{}:
		x.bulk = true
	case <-timeout.C:
	case <-x.ctx.Done():
	}
}

// releaseBulkSlot returns the slot that awaitBulkSlot may have taken.
func (x *exchange) releaseBulkSlot() {
	if x.bulk {
		x.bulk = false
		<-x.server.bulkSlots
	}
}

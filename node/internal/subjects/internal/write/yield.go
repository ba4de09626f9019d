package write

import "time"

const (
	// bulkItems is how many items of a batch are encrypted or proposed before the batch yields to reads.
	bulkItems = 100
	// maxStagger bounds the wait for one shard's answer, because the shard may be unreachable.
	maxStagger = 5 * time.Millisecond
)

// yield lets reads go first, if the write is a large batch.
func (w *write) yield() {
	if len(w.items) > bulkItems {
		w.pacer.Yield()
	}
}

// stagger waits for the answer to the previous proposal while reads are active. Otherwise all shards would log and
// apply their parts of a large batch at the same moment, and take every core.
func (w *write) stagger(answered <-chan struct{}) {
	if !w.Reads.Active() {
		return
	}
	timeout := time.NewTimer(maxStagger)
	defer timeout.Stop()
	select {
	case <-answered:
	case <-timeout.C:
	}
}

package cluster

import (
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/local"
)

// proposal is the state of one call of Propose. From push until finish it belongs to the queue
// and the batcher, and then to the caller again.
type proposal struct {
	items []byte // encoded commands, each prefixed with its length, as in a batch
	ends  []int  // where each item ends in items

	// Set by the batcher.
	taken   int // number of items that were put into entries
	results []command.Result
	index   uint64 // log index of the proposal's last entry
	err     error
	done    chan struct{} // capacity 1; finish sends on it
	onDone  func()        // if set, no caller waits, and finish calls it instead

	memory    *heldMemory // or nil
	abandoned bool        // the caller gave up while the batcher had it, so it must not be reused
}

// finish releases p.memory and signals that its results or its error are complete.
func (p *proposal) finish() {
	p.memory.release()
	if p.onDone != nil {
		p.onDone()
		return
	}
	p.done <- struct{}{}
}

// reset prepares p for another attempt.
func (p *proposal) reset() {
	p.taken = 0
	p.index = 0
	p.err = nil
	p.memory = nil
	p.results = p.results[:0]
}

// add appends a command.
func (p *proposal) add(c *command.Command) {
	p.items = command.AppendItem(p.items, c)
	p.ends = append(p.ends, len(p.items))
}

// setItems copies the items that another node encoded; ends says where each one ends. The shard's
// state machine validates their content.
func (p *proposal) setItems(items []byte, ends []int) {
	p.items = append(p.items, items...)
	p.ends = ends
	p.results = make([]command.Result, 0, len(ends))
}

// growth returns an upper bound of the bytes that p adds to a shard. A stored item is slightly
// smaller than its encoding.
func (p *proposal) growth() int64 {
	n := 0
	for i, end := range p.ends {
		item := p.items[p.start(i)+command.ItemOverhead : end]
		switch command.KindOf(item) {
		case command.Put, command.Merge, command.Bind, command.Forward, command.Rewrap:
			n += len(item) // also if it replaces records, because a snapshot keeps the old ones
		}
	}
	return int64(n)
}

// start returns where item i begins.
func (p *proposal) start(i int) int {
	if i == 0 {
		return 0
	}
	return p.ends[i-1]
}

// queue holds the proposals that wait for a shard, in order of arrival.
type queue struct {
	limit int           // bytes
	wake  chan struct{} // capacity 1; signals a new proposal, or that the queue was closed

	mu      sync.Mutex
	waiting []*proposal
	bytes   int // size of the items that the batcher has not taken yet
	closed  bool
	refusal error // if set, the batcher fails every proposal with it
}

func newQueue(limit int) *queue {
	return &queue{limit: limit, wake: make(chan struct{}, 1)}
}

// push adds p. A proposal that is larger than the limit is accepted only by an empty queue.
func (q *queue) push(p *proposal) error {
	if len(p.ends) == 0 {
		return fmt.Errorf("no commands: %w", cloakroom.ErrMalformed)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return local.ErrClosing
	}
	if q.bytes > 0 && q.bytes+len(p.items) > q.limit {
		return fmt.Errorf("%d bytes are waiting: %w", q.bytes, cloakroom.ErrOverloaded)
	}
	q.waiting = append(q.waiting, p)
	q.bytes += len(p.items)
	q.signal()
	return nil
}

// signal wakes the batcher. The caller holds mu.
func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// withdraw removes p if none of its items is in an entry yet, and reports whether it did.
func (q *queue) withdraw(p *proposal) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	at := slices.Index(q.waiting, p)
	if at < 0 || p.taken > 0 {
		return false
	}
	q.waiting = slices.Delete(q.waiting, at, at+1)
	q.bytes -= len(p.items)
	return true
}

// entryPart says that the next n commands of an entry belong to p.
type entryPart struct {
	p *proposal
	n int
}

// await waits until the queue has a proposal. It returns false once the queue is closed and empty.
func (q *queue) await() bool {
	for {
		q.mu.Lock()
		some := len(q.waiting) > 0
		closed := q.closed
		q.mu.Unlock()
		if some || closed {
			return some
		}
		<-q.wake
	}
}

// fill forms one entry from the queued items: up to limit bytes, or a single larger item. It asks for the
// limit once no further proposal can arrive. It appends to batch and parts.
func (q *queue) fill(batch []byte, parts []entryPart, limit func() int) ([]byte, []entryPart) {
	q.mu.Lock()
	defer q.mu.Unlock()
	size := limit()
	batch = command.BeginBatch(batch)
	items := 0
	for len(q.waiting) > 0 {
		p := q.waiting[0]
		first := p.taken
		n := 0 // how many items of p fit
		free := size - len(batch)
		for first+n < len(p.ends) && p.ends[first+n]-p.start(first) <= free {
			n++
		}
		if n == 0 && items == 0 {
			n = 1 // an item that is larger than an entry goes alone
		}
		if n == 0 {
			break
		}
		piece := p.items[p.start(first):p.ends[first+n-1]]
		batch = append(batch, piece...)
		parts = append(parts, entryPart{p, n})
		p.taken += n
		items += n
		q.bytes -= len(piece)
		if p.taken < len(p.ends) {
			break
		}
		q.waiting[0] = nil
		q.waiting = q.waiting[1:]
	}
	if len(q.waiting) == 0 {
		q.waiting = nil // release the underlying array
	}
	command.EndBatch(batch, items)
	return batch, parts
}

// drop removes the remaining items of p, whose last entry failed.
func (q *queue) drop(p *proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 && q.waiting[0] == p {
		q.bytes -= len(p.items) - p.start(p.taken)
		q.waiting = q.waiting[1:]
	}
}

// close makes push fail from now on.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.signal()
}

// refuse closes the queue and tells the batcher to fail every queued proposal with err. Only the
// batcher can do that safely, because a part of a proposal may be in flight.
func (q *queue) refuse(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.refusal = err
	q.signal()
}

// refused returns the error that was passed to refuse, or nil.
func (q *queue) refused() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.refusal
}

// busyWait is how long the leader of a busy shard waits for the next write before it announces a
// commit. That write tells the followers too, and saves a request to each of them.
const busyWait = 2 * time.Millisecond

// staysEmpty reports whether the queue is still empty after the writers that were just answered
// have had a chance to write again. busy means that several writers shared the last entry.
// The leader announces a commit only then, because the next write would tell the followers anyway.
func (q *queue) staysEmpty(busy bool) bool {
	runtime.Gosched()
	if !busy || q.size() > 0 {
		return q.size() == 0
	}
	timer := time.NewTimer(busyWait)
	defer timer.Stop()
	for q.size() == 0 {
		select {
		case <-q.wake: // await checks the queue before it waits, so it does not need this signal
		case <-timer.C:
			return q.size() == 0
		}
	}
	return false
}

// size returns the queued bytes.
func (q *queue) size() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

// heldMemory is record memory that is set aside for commands in flight. Config.RecordMemory counts
// commands only once they are applied, and many can be in flight.
type heldMemory struct {
	total *atomic.Int64 // bytes that all commands in flight hold together
	bytes int64
}

// release gives the memory back. m may be nil.
func (m *heldMemory) release() {
	if m != nil {
		m.total.Add(-m.bytes)
	}
}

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
)

// proposal is one call of Propose on its way through a queue. From push until done it
// belongs to the queue and the batcher; then to the caller again.
type proposal struct {
	items []byte // encoded, each behind its length, as in a batch
	ends  []int  // where each item ends in items

	// Set by the batcher.
	taken   int // items that are in an entry
	results []command.Result
	index   uint64 // of the last entry
	err     error
	done    chan struct{} // cap 1: gets a token when all is answered
	onDone  func()        // called instead, if nobody waits

	claim     *claim // on record memory, nil for none
	abandoned bool   // its caller left it to the batcher: not to be used again
}

// answer tells whoever waits that all is known.
func (p *proposal) finish() {
	p.claim.release()
	if p.onDone != nil {
		p.onDone()
		return
	}
	p.done <- struct{}{}
}

// renew makes ready for another try.
func (p *proposal) reset() {
	p.taken, p.index, p.err, p.claim, p.results = 0, 0, nil, nil, p.results[:0]
}

// take takes items as another node encoded them, and where each ends. What is
// in them is the shard's to judge.
func (p *proposal) setItems(items []byte, ends []int) {
	p.items, p.ends = append(p.items, items...), ends
	p.results = make([]command.Result, 0, len(ends))
}

// growth returns by how much a shard may grow for p, in bytes; what is kept of
// an item is a little less than its encoding.
func (p *proposal) growth() int64 {
	n := 0
	for i, end := range p.ends {
		item := p.items[p.start(i)+command.ItemOverhead : end]
		switch command.KindOf(item) {
		case command.Put, command.Merge, command.Bind, command.Forward:
			n += len(item)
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

// queue holds the commands that wait for a shard, in the order they came.
type queue struct {
	limit int           // bytes
	wake  chan struct{} // cap 1: something is waiting, or the queue was closed

	mu      sync.Mutex
	waiting []*proposal
	bytes   int // of items not yet taken
	closed  bool
	refusal error // if set, the batcher answers everything with it
}

func newQueue(limit int) *queue {
	return &queue{limit: limit, wake: make(chan struct{}, 1)}
}

// push adds p. A proposal above the limit gets in when nobody waits.
func (q *queue) push(p *proposal) error {
	if len(p.ends) == 0 {
		return fmt.Errorf("no commands: %w", cloakroom.ErrMalformed)
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return errClosing
	}
	if q.bytes > 0 && q.bytes+len(p.items) > q.limit {
		return fmt.Errorf("%d bytes are waiting: %w", q.bytes, cloakroom.ErrOverloaded)
	}
	q.waiting = append(q.waiting, p)
	q.bytes += len(p.items)
	q.signal()
	return nil
}

// rouse wakes the batcher. The caller holds mu.
func (q *queue) signal() {
	select {
	case q.wake <- struct{}{}:
	default:
	}
}

// withdraw takes p out again if nothing of it is in an entry yet.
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

// part says that the next n results belong to p.
type entryPart struct {
	p *proposal
	n int
}

// await waits until something is in the queue. It returns false once the queue
// is closed and empty.
func (q *queue) await() bool {
	for {
		q.mu.Lock()
		some, closed := len(q.waiting) > 0, q.closed
		q.mu.Unlock()
		if some || closed {
			return some
		}
		<-q.wake
	}
}

// fill forms one entry of what is waiting: up to [cloakroom.MaxEntryBytes], or
// one item if that is larger. It appends to batch and parts.
func (q *queue) fill(batch []byte, parts []entryPart) ([]byte, []entryPart) {
	q.mu.Lock()
	defer q.mu.Unlock()
	batch = command.BeginBatch(batch)
	items := 0
	for len(q.waiting) > 0 {
		p := q.waiting[0]
		first, n := p.taken, 0
		free := cloakroom.MaxEntryBytes - len(batch)
		for first+n < len(p.ends) && p.ends[first+n]-p.start(first) <= free {
			n++
		}
		if n == 0 && items == 0 {
			n = 1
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
		q.waiting = nil // or the array in front of it would grow for ever
	}
	command.EndBatch(batch, items)
	return batch, parts
}

// drop takes out what is left of p, whose last entry failed.
func (q *queue) drop(p *proposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 && q.waiting[0] == p {
		q.bytes -= len(p.items) - p.start(p.taken)
		q.waiting = q.waiting[1:]
	}
}

// close lets nobody in any more.
func (q *queue) close() {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed = true
	q.signal()
}

// refuse lets nobody in any more and has the batcher answer everybody who waits with err.
// Nobody else may: a proposal may be in flight in part.
func (q *queue) refuse(err error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.closed, q.refusal = true, err
	q.signal()
}

// refused returns what the batcher is to answer everything with, nil if it is to go on.
func (q *queue) refused() error {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.refusal
}

// busyWait is how long the leader of a busy shard waits for the next write before it announces a
// commit. That write tells the followers too, and saves a request to each of them.
const busyWait = 2 * time.Millisecond

// rests reports whether nothing waits, even after those who were answered just now had a chance
// to ask for more. A shard is busy if several writers shared its last entry.
func (q *queue) staysEmpty(busy bool) bool {
	runtime.Gosched()
	if !busy || q.size() > 0 {
		return q.size() == 0
	}
	timer := time.NewTimer(busyWait)
	defer timer.Stop()
	for q.size() == 0 {
		select {
		case <-q.wake: // await looks at the queue before it waits, so it misses nothing
		case <-timer.C:
			return q.size() == 0
		}
	}
	return false
}

// size returns the bytes that wait.
func (q *queue) size() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes
}

// claim is record memory that commands on their way may need. The memory
// itself shows them only once they are applied, and many can be on their way.
type claim struct {
	total *atomic.Int64 // of all claims
	bytes int64
}

// release gives a claim up. There is none to give up if c is nil.
func (c *claim) release() {
	if c != nil {
		c.total.Add(-c.bytes)
	}
}

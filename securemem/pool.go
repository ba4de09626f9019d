package securemem

import (
	"context"
	"fmt"
	"math/bits"
	"slices"
	"sync"
	"unsafe"

	"cloakroom"
)

const (
	maxBuffer  = 16 << 20 // bytes
	maxWaiters = 4096     // requests that wait for a buffer; more are refused immediately
)

// largestBlock returns the size of the largest buffer in a pool of n bytes: a quarter of n, rounded
// down to a power of two, and at most 16 MiB. So no single request takes the whole pool.
func largestBlock(n int) int {
	quarter := max(n/4, leafBytes)
	return min(1<<(bits.Len(uint(quarter))-1), maxBuffer)
}

// Pool allocates guarded buffers in size classes of 4 KiB × 2^k. When it is exhausted, callers wait
// in order of arrival, whatever their size, so that small requests cannot starve large ones.
//
// A request takes its first buffer from [Pool.Get] and all further ones from [Pool.More]. First
// buffers take at most half of the pool, and callers of More are served before callers of Get.
// Otherwise requests could deadlock, each holding one buffer and waiting for a second.
//
// Pool is safe for concurrent use.
type Pool struct {
	mem   span
	order int // size class of the largest buffer

	mu          sync.Mutex
	blocks      *buddy
	inUse       int       // bytes, rounded up to size classes
	firstBytes  int       // the part of inUse that is in first buffers
	waiting     []*waiter // callers of Get
	waitingMore []*waiter // callers of More
	refused     uint64
	closed      bool
}

// waiter is a queued call of Get or More. ready is closed when leaf is set or the pool is closed.
type waiter struct {
	order int
	first bool
	leaf  int32
	ready chan struct{}
}

// PoolStats are counters of a [Pool].
type PoolStats struct {
	Total   int    // bytes
	InUse   int    // bytes, rounded up to size classes
	Waiting int    // queued requests
	Refused uint64 // requests that gave up waiting, or found the queue full
}

func newPool(mem []byte) *Pool {
	order := orderFor(largestBlock(len(mem)))
	return &Pool{mem: spanOf(mem), order: order, blocks: newBuddy(len(mem)/leafBytes, order)}
}

// MaxBuffer is the largest buffer one request may have, in bytes.
func (p *Pool) MaxBuffer() int { return leafBytes << p.order }

// Get returns a zeroed buffer of n bytes, and waits for one if necessary. It returns
// cloakroom.ErrOverloaded if ctx ends first or the queue is full, and cloakroom.ErrTooLarge if n
// exceeds [Pool.MaxBuffer].
//
// A request calls Get once, and [Pool.More] while it holds a buffer.
func (p *Pool) Get(ctx context.Context, n int) (*Buffer, error) { return p.get(ctx, n, true) }

// More is Get for a caller that holds a buffer of this pool already.
func (p *Pool) More(ctx context.Context, n int) (*Buffer, error) { return p.get(ctx, n, false) }

// GetInto is Get without an allocation. It fills b, which is zero or released.
func (p *Pool) GetInto(ctx context.Context, b *Buffer, n int) error { return p.fill(ctx, b, n, true) }

// MoreInto is More without an allocation. It fills b, which is zero or released.
func (p *Pool) MoreInto(ctx context.Context, b *Buffer, n int) error { return p.fill(ctx, b, n, false) }

func (p *Pool) get(ctx context.Context, n int, first bool) (*Buffer, error) {
	b := new(Buffer)
	if err := p.fill(ctx, b, n, first); err != nil {
		return nil, err
	}
	return b, nil
}

func (p *Pool) fill(ctx context.Context, b *Buffer, n int, first bool) error {
	if b.at != nil {
		panic("securemem: buffer filled before its release")
	}
	if n < 0 || n > p.MaxBuffer() {
		return fmt.Errorf("get buffer of %d bytes: %w", n, cloakroom.ErrTooLarge)
	}
	order := orderFor(n)
	leaf, err := p.alloc(ctx, order, first)
	if err != nil {
		return fmt.Errorf("get buffer: %w", err)
	}
	at := unsafe.Add(p.mem.at, int(leaf)*leafBytes)
	*b = Buffer{pool: p, at: at, n: n, order: order, first: first}
	return nil
}

// alloc allocates a block, and waits for one if necessary.
func (p *Pool) alloc(ctx context.Context, order int, first bool) (int32, error) {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return 0, errClosed
	}
	if len(p.waitingMore) == 0 && (!first || len(p.waiting) == 0) {
		if leaf, ok := p.tryAlloc(order, first); ok {
			p.mu.Unlock()
			return leaf, nil
		}
	}
	if len(p.waiting)+len(p.waitingMore) >= maxWaiters {
		p.refused++
		p.mu.Unlock()
		return 0, fmt.Errorf("%d requests wait already: %w", maxWaiters, cloakroom.ErrOverloaded)
	}
	w := &waiter{order: order, first: first, leaf: none, ready: make(chan struct{})}
	queue := p.queue(first)
	*queue = append(*queue, w)
	p.mu.Unlock()
	select {
	case <-w.ready:
	case <-ctx.Done():
		return p.giveUp(ctx, w)
	}
	if w.leaf == none {
		return 0, errClosed
	}
	return w.leaf, nil
}

// queue returns the queue for first buffers, or the one for further buffers.
func (p *Pool) queue(first bool) *[]*waiter {
	if first {
		return &p.waiting
	}
	return &p.waitingMore
}

// tryAlloc allocates a block without waiting. It refuses a first buffer if first buffers would then
// take more than half of the pool. p.mu is held.
func (p *Pool) tryAlloc(order int, first bool) (int32, bool) {
	size := leafBytes << order
	if first && p.firstBytes > 0 && p.firstBytes+size > p.mem.n/2 {
		return none, false
	}
	leaf, ok := p.blocks.alloc(order)
	if !ok {
		return none, false
	}
	p.inUse += size
	if first {
		p.firstBytes += size
	}
	return leaf, true
}

// giveUp removes w from its queue. If w has been given a block in the meantime, it returns the block.
func (p *Pool) giveUp(ctx context.Context, w *waiter) (int32, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if w.leaf != none {
		return w.leaf, nil
	}
	queue := p.queue(w.first)
	if i := slices.Index(*queue, w); i >= 0 {
		*queue = slices.Delete(*queue, i, i+1)
	}
	p.serve() // the next waiter may need less than w did
	p.refused++
	return 0, fmt.Errorf("%w: %w", cloakroom.ErrOverloaded, context.Cause(ctx))
}

// free takes a wiped block back and serves the waiters.
func (p *Pool) free(leaf int32, order int, first bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.blocks.free(leaf, order)
	p.inUse -= leafBytes << order
	if first {
		p.firstBytes -= leafBytes << order
	}
	p.serve()
}

// serve gives free blocks to waiters in order, first to the callers of More. p.mu is held.
func (p *Pool) serve() {
	p.serveQueue(&p.waitingMore)
	if len(p.waitingMore) == 0 {
		p.serveQueue(&p.waiting)
	}
}

func (p *Pool) serveQueue(queue *[]*waiter) {
	served := 0
	for _, w := range *queue {
		leaf, ok := p.tryAlloc(w.order, w.first)
		if !ok {
			break
		}
		w.leaf = leaf
		close(w.ready)
		served++
	}
	*queue = slices.Delete(*queue, 0, served)
}

// close fails all waiters and wipes the buffers in use. Free buffers are already wiped. The caller
// unmaps the memory.
func (p *Pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for leaf := range p.blocks.used() {
		clear(p.mem.bytes()[leaf*leafBytes:][:leafBytes])
	}
	p.closed = true
	for _, w := range slices.Concat(p.waiting, p.waitingMore) {
		close(w.ready)
	}
	p.waiting, p.waitingMore = nil, nil
}

// Stats returns the pool's counters.
func (p *Pool) Stats() PoolStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	return PoolStats{Total: p.mem.n, InUse: p.inUse, Waiting: len(p.waiting) + len(p.waitingMore), Refused: p.refused}
}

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

// MaxSmallBuffer is the largest buffer that the reserve of a [Pool] is meant for, in bytes.
const MaxSmallBuffer = 64 << 10

// BufferSize returns how many bytes of a [Pool] a buffer of n bytes takes.
func BufferSize(n int) int { return leafBytes << orderFor(n) }

// Pool allocates guarded buffers in size classes of 4 KiB × 2^k. It has two zones. The reserve is as large as the
// largest buffer, and serves small requests whoever else waits. For the common zone, callers wait in order of
// arrival, so that small requests cannot starve large ones.
//
// A request takes its first buffer from [Pool.Get] and all further ones from [Pool.More]. Get leaves a third of each
// zone free, and callers of More are served first, so that requests can finish. Requests with an [Account] cannot
// deadlock (DESIGN.md).
//
// Pool is safe for concurrent use.
type Pool struct {
	mem   span
	order int // size class of the largest buffer

	mu          sync.Mutex
	zones       [zoneCount]zone
	stalled     int       // bytes of the common zone whose accounts wait
	waiting     []*waiter // callers of Get
	waitingMore []*waiter // callers of More
	refused     uint64
	closed      bool
}

const (
	reserveZone = iota
	commonZone
	zoneCount
)

// zone is a part of the pool with its own allocator.
type zone struct {
	blocks *buddy
	start  int32 // its first leaf
	size   int   // bytes
	inUse  int   // bytes, rounded up to size classes
}

// demand is a call of Get or More.
type demand struct {
	account *Account // may be nil
	order   int
	first   bool // the caller holds no buffer yet
}

// PoolStats are counters of a [Pool].
type PoolStats struct {
	Total   int    // bytes
	InUse   int    // bytes, rounded up to size classes
	Waiting int    // queued requests
	Refused uint64 // requests that gave up waiting, found the queue full, or would have deadlocked
}

func newPool(mem []byte) *Pool {
	order := orderFor(largestBlock(len(mem)))
	p := &Pool{mem: spanOf(mem), order: order}
	rest := len(mem) - p.MaxBuffer()
	p.zones[reserveZone] = zone{blocks: newBuddy(1<<order, order), size: p.MaxBuffer()}
	p.zones[commonZone] = zone{blocks: newBuddy(rest/leafBytes, order), start: 1 << order, size: rest}
	return p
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
	account, _ := ctx.Value(AccountKey{}).(*Account)
	leaf, err := p.alloc(ctx, demand{account: account, order: order, first: first})
	if err != nil {
		return fmt.Errorf("get buffer: %w", err)
	}
	at := unsafe.Add(p.mem.at, int(leaf)*leafBytes)
	*b = Buffer{pool: p, at: at, n: n, order: order, account: account}
	return nil
}

// alloc allocates a block, and waits for one if necessary.
func (p *Pool) alloc(ctx context.Context, d demand) (int32, error) {
	p.mu.Lock()
	if p.closed {
		p.mu.Unlock()
		return 0, errClosed
	}
	if d.account != nil && d.account.Held() > 0 {
		d.first = false
	}
	waitersAhead := len(p.waitingMore)
	if d.first {
		waitersAhead += len(p.waiting)
	}
	next := waitersAhead == 0
	if leaf, ok := p.tryAlloc(d, next); ok {
		p.mu.Unlock()
		return leaf, nil
	}
	if len(p.waiting)+len(p.waitingMore) >= maxWaiters {
		p.refused++
		p.mu.Unlock()
		return 0, fmt.Errorf("%d requests wait already: %w", maxWaiters, cloakroom.ErrOverloaded)
	}
	w := p.enqueue(d)
	p.mu.Unlock()
	select {
	case <-w.ready:
	case <-ctx.Done():
		p.giveUp(ctx, w)
	}
	return w.leaf, w.err
}

// tryAlloc allocates a block without waiting. next says that no waiter goes before d. p.mu is held.
func (p *Pool) tryAlloc(d demand, next bool) (int32, bool) {
	// A request with two largest buffers may need a third, so its small ones must not split that block.
	keptOut := d.account != nil && d.account.Large && d.account.Held() < 2*p.MaxBuffer()
	if !keptOut && leafBytes<<d.order <= MaxSmallBuffer {
		if leaf, ok := p.allocIn(reserveZone, d); ok {
			return leaf, true
		}
	}
	if !next {
		return none, false
	}
	leaf, ok := p.allocIn(commonZone, d)
	if !ok && d.account == nil && !d.first { // breakDeadlock cannot help a caller without an account
		return p.allocIn(reserveZone, d)
	}
	return leaf, ok
}

// allocIn allocates a block in one zone, and returns its offset in the pool in units of leafBytes. Unless the zone is
// empty, a request's first buffer must leave a third of it free, so that running requests can finish. p.mu is held.
func (p *Pool) allocIn(zone int, d demand) (int32, bool) {
	z := &p.zones[zone]
	size := leafBytes << d.order
	if d.first && z.inUse > 0 && z.inUse+size > z.size*2/3 {
		return none, false
	}
	leaf, ok := z.blocks.alloc(d.order)
	if !ok {
		return none, false
	}
	p.count(zone, d.account, size)
	return z.start + leaf, true
}

// count adds to the bytes that are in use. p.mu is held.
func (p *Pool) count(zone int, a *Account, bytes int) {
	p.zones[zone].inUse += bytes
	if a == nil {
		return
	}
	a.held[zone] += bytes
	if zone == commonZone && a.waits > 0 {
		p.stalled += bytes
	}
}

// free takes a wiped block back and serves the waiters.
func (p *Pool) free(leaf int32, order int, a *Account) {
	p.mu.Lock()
	defer p.mu.Unlock()
	zone := reserveZone
	if leaf >= p.zones[commonZone].start {
		zone = commonZone
	}
	p.zones[zone].blocks.free(leaf-p.zones[zone].start, order)
	p.count(zone, a, -(leafBytes << order))
	p.serve()
}

// close fails all waiters and wipes the buffers in use. Free buffers are already wiped. The caller
// unmaps the memory.
func (p *Pool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, z := range p.zones {
		for leaf := range z.blocks.used() {
			clear(p.mem.bytes()[(int(z.start)+leaf)*leafBytes:][:leafBytes])
		}
	}
	p.closed = true
	for _, w := range slices.Concat(p.waiting, p.waitingMore) {
		p.answer(w, none, errClosed)
	}
	p.dropAnswered()
}

// Stats returns the pool's counters.
func (p *Pool) Stats() PoolStats {
	p.mu.Lock()
	defer p.mu.Unlock()
	inUse := p.zones[reserveZone].inUse + p.zones[commonZone].inUse
	return PoolStats{Total: p.mem.n, InUse: inUse, Waiting: len(p.waiting) + len(p.waitingMore), Refused: p.refused}
}

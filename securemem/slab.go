package securemem

import (
	"fmt"
	"sync/atomic"
	"unsafe"
)

// Ref names a cell of a [Slab]: table row in the upper 19 bits, cell within
// the chunk in the lower 13. 0 is never a valid Ref.
type Ref uint32

const (
	cellBits = 13 // 128 KiB ÷ 16-byte cells
	cellMask = 1<<cellBits - 1
	maxRows  = 1 << (32 - cellBits)
)

// row is the entry of one chunk in the slab's table. It holds only the 16 bytes needed to locate a
// cell, so that the table for a gigabyte of chunks stays in the CPU cache.
type row struct {
	base  unsafe.Pointer // first cell; nil: row is vacant
	size  uint32         // size of a cell, in bytes
	cells uint32
}

// cells is the bookkeeping of one chunk: one bit for each cell.
type cells struct {
	used     []uint64 // bit set: the cell is in use, or lies past the last cell
	numFree  uint32
	at       int32  // position in the class's list, -1: in none
	class    uint16 // pageClass: the row is one cell of whole pages
	pages    uint8  // length of the chunk in 4 KiB
	list     uint8  // index into the class's open lists
	draining bool   // compaction is moving the cells out
}

const pageClass = ^uint16(0)

// Slab allocates the cells and pages of one shard from chunks of 16 to 128 KiB. Each chunk holds
// cells of one size. A cell is chosen at random among the free ones of its chunk, so that its
// position does not reveal when it was written.
//
// The caller provides the locking. Alloc, Free, AllocPages, FreePages and Close need exclusive
// access. Bytes may be called concurrently with itself, and Stats at any time.
type Slab struct {
	arena   *Arena
	purpose string

	table   []row
	cells   []cells             // one element for each row of table
	vacant  []uint32            // rows to use again
	classes [classes]*sizeClass // nil: not in use yet
	pages   pageRuns

	used   atomic.Int64 // bytes
	chunks atomic.Int64
	count  atomic.Int64 // live cells

	gaps       atomic.Int64 // bytes; see noteGaps
	compacting atomic.Int64 // bytes of the gaps that an unfinished compaction began with
	finished   *groupPlan   // the last plan that Compact has carried out
}

// SlabStats are counters of a [Slab].
type SlabStats struct {
	Mapped int64 // bytes of chunks
	Used   int64 // bytes of live cells and pages
	Slots  int64 // live cells
}

// NewSlab returns an empty slab. purpose names it in the counters.
func (a *Arena) NewSlab(purpose string) *Slab {
	s := &Slab{arena: a, purpose: purpose, table: make([]row, 1), cells: make([]cells, 1), finished: a.plan.Load()}
	s.pages.byBase = make(map[unsafe.Pointer]*pageChunk)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.slabs[s] = struct{}{}
	return s
}

// Alloc returns a zeroed cell for n bytes, 1 to [MaxCell]. The slice has the length of the cell's size
// class. Alloc returns cloakroom.ErrMemoryFull if the arena is full.
func (s *Slab) Alloc(n int) (Ref, []byte, error) {
	if n < 1 || n > MaxCell {
		return 0, nil, fmt.Errorf("allocate slot: %d bytes: want 1 to %d", n, MaxCell)
	}
	if n > sharedCells {
		return s.allocLarge(n)
	}
	class, size := classOf(n)
	c := s.classes[class]
	if c == nil {
		c = &sizeClass{size: size}
		s.classes[class] = c
	}
	if c.filling == 0 {
		c.filling = s.choose(c, drainingList)
	}
	if c.filling == 0 {
		r, err := s.addChunk(class, c, c.chunkSize())
		if err != nil {
			return 0, nil, fmt.Errorf("allocate slot: %w", err)
		}
		c.filling = r
	}
	ref := s.allocCell(c)
	return ref, s.Bytes(ref), nil
}

// allocCell allocates a random cell of the chunk that a class is filling.
func (s *Slab) allocCell(c *sizeClass) Ref {
	r := c.filling
	cell := s.cells[r].allocRandom()
	if s.cells[r].numFree == 0 {
		c.filling = 0
	}
	s.used.Add(int64(c.size))
	s.count.Add(1)
	s.noteGaps(&c.gaps, -c.size)
	return Ref(r<<cellBits | cell)
}

// Bytes returns the whole cell, with the length of its size class. It reads no byte of the chunk.
func (s *Slab) Bytes(ref Ref) []byte {
	r := &s.table[ref>>cellBits]
	if r.base == nil { // the compiler's own nil check would load the chunk's first byte: a cache miss
		panic("securemem: cell of no chunk")
	}
	// Slicing a chunk-sized array keeps a wrong cell number inside the chunk.
	at := uint32(ref) & cellMask * r.size
	return (*[chunkBytes]byte)(r.base)[at : at+r.size : at+r.size]
}

// Free wipes a cell and takes it back; a chunk that is empty then goes back to the
// arena. Freeing a cell twice panics.
func (s *Slab) Free(ref Ref) {
	r := uint32(ref) >> cellBits
	cell := uint32(ref) & cellMask
	if int(r) >= len(s.table) || s.table[r].base == nil || !s.cells[r].taken(cell) {
		panic("securemem: cell freed twice, or never allocated")
	}
	b := s.Bytes(ref)
	clear(b)
	s.used.Add(-int64(len(b)))
	s.count.Add(-1)
	meta := &s.cells[r]
	if meta.class == pageClass {
		s.freeRun(s.table[r].base, len(b))
		s.vacate(r)
		return
	}
	meta.free(cell)
	c := s.classes[meta.class]
	s.noteGaps(&c.gaps, c.size)
	switch empty := meta.numFree == s.table[r].cells; {
	case empty && c.filling == r:
		c.filling = 0
		s.freeRow(c, r)
	case empty:
		if meta.at >= 0 { // a chunk of one cell was full, and so in no list
			s.unlist(c, r)
		}
		s.freeRow(c, r)
	case c.filling != r:
		s.relist(c, r)
	}
}

// Stats returns the slab's counters.
func (s *Slab) Stats() SlabStats {
	return SlabStats{
		Mapped: s.chunks.Load() * chunkBytes, Used: s.used.Load(), Slots: s.count.Load(),
	}
}

// Close wipes everything and returns it to the arena. The slab must not be used
// afterwards.
func (s *Slab) Close() {
	for r := range s.table {
		if base := s.table[r].base; base != nil && s.cells[r].pages == chunkPages {
			clear(unsafe.Slice((*byte)(base), chunkBytes))
			s.freeChunk(base)
		}
	}
	s.pages.close(s)
	s.table = nil
	s.cells = nil
	s.vacant = nil
	s.classes = [classes]*sizeClass{}
	s.used.Store(0)
	s.count.Store(0)
	s.arena.mu.Lock()
	defer s.arena.mu.Unlock()
	delete(s.arena.slabs, s)
}

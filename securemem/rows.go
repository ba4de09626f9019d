package securemem

import (
	"fmt"
	"unsafe"

	"cloakroom"
)

// allocLarge allocates a cell of whole pages, which gets a table row of its own.
func (s *Slab) allocLarge(n int) (Ref, []byte, error) {
	n = (n + pageBytes - 1) &^ (pageBytes - 1)
	r, err := s.newRow()
	if err != nil {
		return 0, nil, fmt.Errorf("allocate slot: %w", err)
	}
	base, err := s.allocRun(n)
	if err != nil {
		s.vacate(r)
		return 0, nil, fmt.Errorf("allocate slot: %w", err)
	}
	s.table[r] = row{base: base, size: uint32(n), cells: 1}
	s.cells[r] = cells{used: []uint64{^uint64(0)}, class: pageClass, pages: uint8(n / pageBytes), at: -1}
	s.used.Add(int64(n))
	s.count.Add(1)
	return Ref(r << cellBits), s.Bytes(Ref(r << cellBits)), nil
}

// addChunk allocates a chunk for a size class, and returns the number of its [row] in s.table.
func (s *Slab) addChunk(class int, c *sizeClass, bytes int) (uint32, error) {
	r, err := s.newRow()
	if err != nil {
		return 0, err
	}
	base, err := s.allocRun(bytes)
	if err != nil {
		s.vacate(r)
		return 0, err
	}
	n := uint32(bytes / c.size)
	s.table[r] = row{base: base, size: uint32(c.size), cells: n}
	s.cells[r] = newCells(n, uint16(class), bytes)
	c.chunks++
	return r, nil
}

// freeRow frees the chunk s.table[r], which is already wiped, and its entry in the table.
func (s *Slab) freeRow(c *sizeClass, r uint32) {
	c.chunks--
	s.noteGaps(&c.gaps, -int(s.table[r].cells)*c.size)
	s.freeRun(s.table[r].base, int(s.cells[r].pages)*pageBytes)
	s.vacate(r)
}

// newRow returns the index of an unused entry in s.table, the table of chunks. A [Ref] can name only maxRows of them.
func (s *Slab) newRow() (uint32, error) {
	if last := len(s.vacant) - 1; last >= 0 {
		r := s.vacant[last]
		s.vacant = s.vacant[:last]
		return r, nil
	}
	if len(s.table) == maxRows {
		return 0, fmt.Errorf("slab has %d chunks: %w", maxRows, cloakroom.ErrMemoryFull)
	}
	s.table = append(s.table, row{})
	s.cells = append(s.cells, cells{at: -1})
	return uint32(len(s.table) - 1), nil
}

// vacate clears entry r of the table of chunks, for [Slab.newRow] to use again.
func (s *Slab) vacate(r uint32) {
	s.table[r] = row{}
	s.cells[r] = cells{at: -1}
	s.vacant = append(s.vacant, r)
}

// allocRun returns n zeroed bytes: a whole arena chunk, or a run of pages in one.
func (s *Slab) allocRun(n int) (unsafe.Pointer, error) {
	if n == chunkBytes {
		return s.allocChunk()
	}
	return s.pages.alloc(s, n)
}

// freeRun frees memory that allocRun returned. The caller has wiped it.
func (s *Slab) freeRun(base unsafe.Pointer, n int) {
	if n == chunkBytes {
		s.freeChunk(base)
		return
	}
	s.pages.free(s, base, n)
}

func (s *Slab) allocChunk() (unsafe.Pointer, error) {
	base, err := s.arena.alloc()
	if err == nil {
		s.chunks.Add(1)
	}
	return base, err
}

func (s *Slab) freeChunk(base unsafe.Pointer) {
	s.chunks.Add(-1)
	s.arena.free(base)
}

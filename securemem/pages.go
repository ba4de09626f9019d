package securemem

import (
	"fmt"
	"math/bits"
	"unsafe"
)

const (
	pageBytes  = 4 << 10
	chunkPages = chunkBytes / pageBytes
)

// pageRuns allocates runs of 4 KiB pages from the arena's chunks. They hold index segments, cells
// that are too large to share a chunk, and the small first chunks of a size class.
type pageRuns struct {
	byBase map[unsafe.Pointer]*pageChunk
	// Each chunk is in one list, by the length of its longest free run.
	staying, draining [chunkPages + 1][]*pageChunk
}

// pageChunk is one chunk cut into pages.
type pageChunk struct {
	base     unsafe.Pointer
	used     uint32 // bit set: page taken
	at       int    // position in its list
	draining bool   // compaction is emptying the chunk's group
	gaps     int    // bytes; see noteGaps
}

// AllocPages returns n zeroed bytes, a multiple of 4 KiB up to 128 KiB, at a
// page boundary. It fails with cloakroom.ErrMemoryFull.
func (s *Slab) AllocPages(n int) ([]byte, error) {
	if n <= 0 || n > chunkBytes || n%pageBytes != 0 {
		return nil, fmt.Errorf("allocate pages: %d bytes: want a multiple of %d up to %d", n, pageBytes, chunkBytes)
	}
	base, err := s.pages.alloc(s, n)
	if err != nil {
		return nil, fmt.Errorf("allocate pages: %w", err)
	}
	s.used.Add(int64(n))
	return unsafe.Slice((*byte)(base), n), nil
}

// FreePages wipes and frees a slice that [Slab.AllocPages] returned.
func (s *Slab) FreePages(b []byte) {
	clear(b)
	s.used.Add(-int64(len(b)))
	s.pages.free(s, unsafe.Pointer(unsafe.SliceData(b)), len(b))
}

// alloc allocates a run of n bytes in the chunk where it fits most tightly, or in a new chunk.
func (p *pageRuns) alloc(s *Slab, n int) (unsafe.Pointer, error) {
	pages := n / pageBytes
	for _, lists := range [...][][]*pageChunk{p.staying[pages:], p.draining[pages:]} {
		for _, list := range lists {
			if len(list) > 0 {
				return p.take(s, list[0], pages), nil
			}
		}
	}
	base, err := s.allocChunk()
	if err != nil {
		return nil, err
	}
	return p.take(s, p.add(base), pages), nil
}

// fullerThan returns another chunk that has so many adjacent free pages and is at least as full as c, or nil. If
// compaction is emptying c, a less full chunk will do too. It tries only two chunks of each list, so it may miss one.
func (p *pageRuns) fullerThan(c *pageChunk, pages int) *pageChunk {
	for _, list := range p.staying[pages:] {
		for _, other := range list[:min(len(list), 2)] { // one of the two is not c
			fullEnough := c.draining || bits.OnesCount32(other.used) >= bits.OnesCount32(c.used)
			if other != c && fullEnough {
				return other
			}
		}
	}
	return nil
}

// add adds an empty chunk.
func (p *pageRuns) add(base unsafe.Pointer) *pageChunk {
	c := &pageChunk{base: base}
	p.byBase[base] = c
	p.enlist(c)
	return c
}

// take allocates a run in a chunk that has room for it.
func (p *pageRuns) take(s *Slab, c *pageChunk, pages int) unsafe.Pointer {
	first := findRun(c.used, pages)
	p.update(c, c.used|runMask(first, pages), c.draining)
	s.noteGaps(&c.gaps, -pages*pageBytes)
	return unsafe.Add(c.base, first*pageBytes)
}

// locate returns the chunk of an allocated run, and the run's bits in it.
func (p *pageRuns) locate(start unsafe.Pointer, n int) (*pageChunk, uint32) {
	// Chunks are aligned to their size, because regions are.
	offset := uintptr(start) % chunkBytes
	c := p.byBase[unsafe.Add(start, -int(offset))]
	mask := runMask(int(offset/pageBytes), n/pageBytes)
	if c == nil || n%pageBytes != 0 || offset%pageBytes != 0 || c.used&mask != mask {
		panic("securemem: pages freed twice, or never allocated")
	}
	return c, mask
}

// free takes a wiped run back, and returns its chunk to the arena if the chunk is now empty.
func (p *pageRuns) free(s *Slab, start unsafe.Pointer, n int) {
	c, mask := p.locate(start, n)
	if c.used != mask {
		p.update(c, c.used&^mask, c.draining)
		s.noteGaps(&c.gaps, n)
		return
	}
	p.unlist(c)
	delete(p.byBase, c.base)
	s.noteGaps(&c.gaps, -c.gaps)
	s.freeChunk(c.base)
}

// update changes a chunk, and moves it to the list where it now belongs.
func (p *pageRuns) update(c *pageChunk, used uint32, draining bool) {
	p.unlist(c)
	c.used = used
	c.draining = draining
	p.enlist(c)
}

// listOf returns the list in which a chunk belongs, by the length of its longest run of free pages.
func (p *pageRuns) listOf(c *pageChunk) *[]*pageChunk {
	longest := 0
	for free := ^c.used; free != 0; free &= free >> 1 {
		longest++
	}
	if c.draining {
		return &p.draining[longest]
	}
	return &p.staying[longest]
}

func (p *pageRuns) enlist(c *pageChunk) {
	list := p.listOf(c)
	c.at = len(*list)
	*list = append(*list, c)
}

func (p *pageRuns) unlist(c *pageChunk) {
	list := p.listOf(c)
	last := (*list)[len(*list)-1]
	(*list)[c.at] = last
	last.at = c.at
	*list = (*list)[:len(*list)-1]
}

// close wipes and returns all chunks.
func (p *pageRuns) close(s *Slab) {
	for base := range p.byBase {
		clear(unsafe.Slice((*byte)(base), chunkBytes))
		s.freeChunk(base)
	}
	*p = pageRuns{}
}

// findRun returns the first page of the first free run of that length, which must exist.
func findRun(used uint32, pages int) (first int) {
	for used&runMask(first, pages) != 0 {
		first = bits.Len32(used & runMask(first, pages)) // continue after the last used page
	}
	return first
}

// runMask returns the bits of a run of pages in [pageChunk.used].
func runMask(first, pages int) uint32 {
	return uint32((uint64(1)<<pages - 1) << first)
}

package securemem

import (
	"cmp"
	"slices"
	"unsafe"
)

const (
	// Compaction starts when the gaps are 1/gapDivisor of the memory, so that its cost stays in proportion to what was
	// freed.
	gapDivisor = 128
	// maxPasses ends a compaction in which writes keep making new gaps.
	maxPasses = 8
	// stepBytes is how much one step copies, in about 100 µs.
	stepBytes = 128 << 10
	// minMoveBytes is the least that a move counts as, because of its cache misses.
	minMoveBytes = 512
)

// noteGaps adds bytes, which may be negative, to the gaps of a size class or of a chunk of pages. Gaps are memory that
// was freed and has been neither used again nor returned. The unused end of a new chunk is no gap.
func (s *Slab) noteGaps(gaps *int, bytes int) {
	bytes = max(bytes, -*gaps)
	if bytes != 0 {
		*gaps += bytes
		s.gaps.Add(int64(bytes))
	}
}

// reclaimable estimates the bytes that Compact would return to the arena. It is 0 if they are not worth the work.
func (s *Slab) reclaimable() int64 {
	stats := s.Stats()
	gaps := s.gaps.Load() + s.compacting.Load()
	if gaps < max(chunkBytes, stats.Mapped/gapDivisor) {
		return 0
	}
	return max(min(gaps, stats.Mapped-stats.Used), 0)
}

// Compaction is one pass of [Slab.Compact]. Its methods need exclusive access to the slab.
type Compaction struct {
	slab      *Slab
	groups    *groupPlan // nil if the slab has already left the groups that are being emptied
	maxChunks int64      // the slab takes no further chunk once it has that many
	moved     int        // bytes
	stepEnd   int        // value of moved at which the current step ends
}

// Compact moves cells and pages together, and returns the emptied chunks to the arena. It needs no free memory, and
// does nothing if there are few gaps. Only one call may run at a time.
//
// locked must run a short step with exclusive access to the slab. moveAll must offer everything that the owner holds to
// [Compaction.Move] or [Compaction.MovePages]. If either returns false, Compact stops, and the next call does the rest.
func (s *Slab) Compact(locked func(step func()) bool, moveAll func(*Compaction) bool) {
	groups := s.arena.plan.Load()
	if s.reclaimable() == 0 && groups == s.finished {
		return
	}
	for range maxPasses {
		c := &Compaction{slab: s, stepEnd: stepBytes}
		if groups != s.finished {
			c.groups = groups
		}
		if !locked(c.plan) || !moveAll(c) {
			return
		}
		for row := 1; row != 0; {
			if !locked(func() { row = c.moveRows(row) }) {
				return
			}
		}
		if c.moved == 0 {
			break
		}
	}
	s.finished = groups
	s.compacting.Store(0)
}

// StepDone reports whether so much was copied since it last returned true that the caller should release its lock.
func (c *Compaction) StepDone() bool {
	if c.moved < c.stepEnd {
		return false
	}
	c.stepEnd = c.moved + stepBytes
	return true
}

// plan marks the chunks to empty. New chunks are taken before old ones are returned, so it limits them to a part of the
// free memory: a replica stops if a command finds none.
func (c *Compaction) plan() {
	s := c.slab
	free, _ := s.arena.Free()
	c.maxChunks = s.chunks.Load() + free/4/chunkBytes
	s.compacting.Add(s.gaps.Load())
	s.gaps.Store(0)
	for _, class := range s.classes {
		if class != nil {
			s.planClass(class)
		}
	}
	for _, chunk := range s.pages.byBase {
		chunk.gaps = 0
		if draining := c.groups.drains(chunk.base); draining != chunk.draining {
			s.pages.update(chunk, chunk.used, draining)
		}
	}
}

// planClass chooses the chunks of a size class that compaction will empty, and marks them as draining: the emptiest
// ones whose cells fit into the other chunks, and one more whose remaining cells fit into a smaller chunk. Each chunk
// is named by the number of its [row] in s.table.
func (s *Slab) planClass(c *sizeClass) {
	rows := slices.Concat(c.open[:]...)
	if c.filling != 0 {
		rows = append(rows, c.filling)
	}
	c.filling = 0
	c.gaps = 0
	c.smaller = 0
	spare := 0
	for _, r := range rows {
		spare += int(s.cells[r].numFree)
	}
	live := func(r uint32) uint32 { return s.table[r].cells - s.cells[r].numFree }
	slices.SortFunc(rows, func(a, b uint32) int { return cmp.Compare(live(a), live(b)) })
	for _, r := range rows {
		meta := &s.cells[r]
		rest := int(s.table[r].cells) - spare // live cells of this row for which the other rows have no room
		switch {
		case rest <= 0:
			meta.draining = true
			spare = -rest
		case c.smaller == 0 && c.bytesFor(rest) < int(meta.pages)*pageBytes:
			meta.draining = true
			spare = 0
			c.smaller = c.bytesFor(rest)
		default:
			meta.draining = false
		}
		s.relist(c, r)
	}
}

// Move returns the reference that replaces ref. If it differs, the content now lies in a random free cell of
// another chunk, and the old cell is wiped.
func (c *Compaction) Move(ref Ref) Ref {
	s := c.slab
	r := ref >> cellBits
	if !s.cells[r].draining {
		return ref
	}
	number := s.cells[r].class
	class := s.classes[number]
	if class.filling == 0 {
		class.filling = s.choose(class, drainingList+1)
	}
	if class.filling == 0 && class.smaller != 0 && c.mayGrow() {
		class.filling, _ = s.addChunk(int(number), class, class.smaller) // without memory, a marked row stays instead
		class.smaller = 0
	}
	if class.filling == 0 {
		class.filling = s.choose(class, drainingList)
	}
	if class.filling == uint32(r) {
		return ref
	}
	to := s.allocCell(class)
	copied := copy(s.Bytes(to), s.Bytes(ref))
	c.moved += max(copied, minMoveBytes)
	s.Free(ref)
	return to
}

// mayGrow reports whether the slab is below the limit of chunks that [Compaction.plan] has set.
func (c *Compaction) mayGrow() bool { return c.slab.chunks.Load() < c.maxChunks }

// moveRows moves whole chunks of cells for one step, beginning with s.table[from]. No [Ref] changes, because it names a
// chunk by its [row] in that table. It returns the row at which to go on, or 0 after the last.
func (c *Compaction) moveRows(from int) int {
	const rowsPerStep = 512
	s := c.slab
	for r := from; r < len(s.table); r++ {
		if r == from+rowsPerStep || c.StepDone() {
			return r
		}
		row := &s.table[r]
		if row.base == nil {
			continue
		}
		bytes := int(s.cells[r].pages) * pageBytes
		switch {
		case bytes < chunkBytes:
			row.base = c.moveRun(row.base, bytes)
		case c.groups.drains(row.base):
			if to := c.allocChunk(); to != nil {
				c.copy(to, row.base, bytes)
				s.freeChunk(row.base)
				row.base = to
			}
		}
	}
	return 0
}

// MovePages returns the slice that replaces one from [Slab.AllocPages]. If it has moved, the old pages are wiped.
func (c *Compaction) MovePages(b []byte) []byte {
	to := c.moveRun(unsafe.Pointer(unsafe.SliceData(b)), len(b))
	return unsafe.Slice((*byte)(to), len(b))
}

// moveRun moves a run of pages out of a group that is being emptied, or into a fuller chunk. Otherwise it moves the
// run towards the start of its own chunk, which joins the free pages there.
func (c *Compaction) moveRun(from unsafe.Pointer, bytes int) unsafe.Pointer {
	p := &c.slab.pages
	pages := bytes / pageBytes
	own, mask := p.locate(from, bytes)
	other := p.fullerThan(own, pages)
	if other == nil && own.draining {
		if base := c.allocChunk(); base != nil {
			other = p.add(base)
		}
	}
	if other != nil {
		to := p.take(c.slab, other, pages)
		c.copy(to, from, bytes)
		p.free(c.slab, from, bytes)
		return to
	}
	first := findRun(own.used&^mask, pages)
	to := unsafe.Add(own.base, first*pageBytes)
	if to != from {
		c.copy(to, from, bytes)
		p.update(own, own.used&^mask|runMask(first, pages), own.draining)
	}
	return to
}

// allocChunk returns a new chunk in one of the arena's 2 MiB groups that are not being emptied ([groupPlan]). It
// returns nil if they are full, or the pass has used its share of the free memory.
func (c *Compaction) allocChunk() unsafe.Pointer {
	if !c.mayGrow() {
		return nil
	}
	base := c.slab.arena.allocIn(c.groups)
	if base != nil {
		c.slab.chunks.Add(1)
	}
	return base
}

// copy copies bytes and wipes their old place. The new place may overlap the start of the old one.
func (c *Compaction) copy(to, from unsafe.Pointer, bytes int) {
	old := unsafe.Slice((*byte)(from), bytes)
	c.moved += copy(unsafe.Slice((*byte)(to), bytes), old)
	if distance := uintptr(from) - uintptr(to); distance < uintptr(bytes) {
		old = old[bytes-int(distance):]
	}
	clear(old)
}

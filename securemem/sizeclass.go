package securemem

import "math/rand/v2"

// fullnessLists is the number of lists into which a class sorts its chunks, by how full they are.
const fullnessLists = 4

// drainingList comes before those lists, and has the chunks that compaction is emptying.
const drainingList = 0

const (
	firstChunkBytes = 16 << 10 // a class begins small: most shards hold few records of most sizes
	minChunkCells   = 4
)

// sizeClass tracks a slab's chunks of one cell size. A full chunk, and the chunk being filled,
// are in none of its lists.
type sizeClass struct {
	size    int
	filling uint32 // row of the chunk being filled; 0 if none
	chunks  int
	open    [1 + fullnessLists][]uint32 // rows with free cells: drainingList, then by how many quarters are in use
	gaps    int                         // bytes; see noteGaps
	smaller int                         // bytes of a chunk that compaction may add to replace a larger one; 0: none
}

// chunkSize is how many bytes the next chunk of the class has: it doubles from
// 16 KiB to 128 KiB.
func (c *sizeClass) chunkSize() int {
	return max(firstChunkBytes<<min(c.chunks, 3), c.bytesFor(1))
}

// bytesFor returns the smallest size of a chunk with so many cells.
func (c *sizeClass) bytesFor(cells int) int {
	n := firstChunkBytes
	for n < max(cells, minChunkCells)*c.size && n < chunkBytes {
		n <<= 1
	}
	return n
}

// choose picks the next chunk to fill: it takes a random one off the list of the fullest chunks, and returns the number
// of its [row]. It returns 0 if all lists from lowest on are empty. Preferring full chunks lets the others become empty
// and return to the arena.
func (s *Slab) choose(c *sizeClass, lowest int) uint32 {
	for i := fullnessLists; i >= lowest; i-- {
		if open := c.open[i]; len(open) > 0 {
			r := open[rand.IntN(len(open))]
			s.unlist(c, r)
			s.cells[r].draining = false
			return r
		}
	}
	return 0
}

// relist puts the chunk s.table[r], which has free cells, on the list of c.open for its fullness, or on drainingList if
// compaction is emptying it.
func (s *Slab) relist(c *sizeClass, r uint32) {
	meta := &s.cells[r]
	all := s.table[r].cells
	want := 1 + uint8((all-meta.numFree)*fullnessLists/all)
	if meta.draining {
		want = drainingList
	}
	if meta.at >= 0 {
		if meta.list == want {
			return
		}
		s.unlist(c, r)
	}
	meta.list = want
	meta.at = int32(len(c.open[want]))
	c.open[want] = append(c.open[want], r)
}

// unlist takes the chunk s.table[r] off its list in c.open. The list's last chunk takes its place.
func (s *Slab) unlist(c *sizeClass, r uint32) {
	meta := &s.cells[r]
	open := c.open[meta.list]
	last := len(open) - 1
	open[meta.at] = open[last]
	s.cells[open[meta.at]].at = meta.at
	meta.at = -1
	c.open[meta.list] = open[:last]
}

package state

import (
	"fmt"
	"slices"

	"cloakroom/securemem"
)

// maxDepth limits index.directory, the table of segments, to 65,536 references, which is enough for 800 million records. Segments
// at that depth grow instead of splitting.
const maxDepth = 16

// index maps record tokens to cells by extendible hashing. The first bits of a token select a segment in
// the directory. A segment grows by whole pages, and splits in two when it is large. The index owns
// its pages, but not the cells that its entries refer to.
//
// A writer needs exclusive access; readers may run concurrently.
type index struct {
	slab      *securemem.Slab
	directory []*segment // 2^depth references; a segment appears 2^(depth - its depth) times
	depth     uint8
	count     int // number of entries
	pages     int // held by the segments of the directory
}

func newIndex(slab *securemem.Slab) (*index, error) {
	x := &index{slab: slab}
	s, err := x.newSegment(1, 0, 0)
	if err != nil {
		return nil, err
	}
	x.directory = []*segment{s}
	x.pages = len(s.pages)
	return x, nil
}

// assemble builds the directory from segments, which are in token order. It fills the gaps between
// them with as few empty segments as possible, and releases those again if memory runs out.
func (x *index) assemble(segments []*segment) error {
	x.depth = 0
	for _, s := range segments {
		x.depth = max(x.depth, s.depth)
	}
	x.directory = make([]*segment, 1<<x.depth)
	for _, s := range segments {
		x.put(s)
		x.count += s.count
	}
	var empty []*segment
	for at := range x.directory {
		if x.directory[at] != nil {
			continue
		}
		depth := x.depth
		for span := 1; depth > 0 && at&span == 0 && vacant(x.directory[at+span:at+2*span]); span *= 2 {
			depth--
		}
		s, err := x.newSegment(1, uint32(uint64(at)<<(32-x.depth)), depth)
		if err != nil {
			x.releaseAll(empty)
			return err
		}
		empty = append(empty, s)
		x.put(s)
	}
	return nil
}

// put enters a segment into the directory.
func (x *index) put(s *segment) {
	first := int(uint64(s.prefix) >> (32 - x.depth))
	for i := range 1 << (x.depth - s.depth) {
		x.directory[first+i] = s
	}
	x.pages += len(s.pages)
}

func vacant(places []*segment) bool {
	return !slices.ContainsFunc(places, func(s *segment) bool { return s != nil })
}

// segment returns the segment a prefix belongs to.
func (x *index) segment(prefix uint32) *segment {
	return x.directory[prefix>>(32-x.depth)]
}

// find returns the segment and position of a token.
func (x *index) find(k *key) (*segment, position, bool) {
	s := x.segment(k.prefix)
	at, ok := s.find(x.slab, &k.token, k.hash)
	return s, at, ok
}

// reserve makes the token's segment writable and large enough for more additional entries. Callers
// reserve first, so that a lack of memory shows before anything has changed.
func (x *index) reserve(k *key, more int) error {
	s := x.segment(k.prefix)
	if s.full(more) {
		return x.grow(s, more)
	}
	if s.refCount > 1 {
		return x.unshare(s)
	}
	return nil
}

// insert adds an entry for a token that is not in the index. The token's segment must be writable
// ([index.reserve]).
func (x *index) insert(k *key, ref securemem.Ref, m flags, expiry uint32) error {
	s := x.segment(k.prefix)
	for !s.insert(x.slab, &k.token, k.hash, ref, m) {
		// Rare: the segment is below its load limit, but no entry could be moved aside.
		if err := x.grow(s, pageEntries/2); err != nil {
			return err
		}
		s = x.segment(k.prefix)
	}
	s.noteExpiry(expiry)
	x.count++
	return nil
}

// remove takes an entry out of a writable segment.
func (x *index) remove(s *segment, at position, k *key) {
	s.remove(at, k.hash)
	x.count--
}

// shrink rebuilds the segment at prefix with fewer pages if it is sparse. A failure is harmless.
func (x *index) shrink(prefix uint32) {
	if s := x.segment(prefix); s.sparse() {
		_ = x.rebuild(s, pagesFor(s.count))
	}
}

// grow rebuilds a segment with capacity for more additional entries. It splits a segment that would
// exceed maxPages.
func (x *index) grow(s *segment, more int) error {
	want := max(pagesFor(s.count+more), len(s.pages)+1)
	if want <= maxPages || s.depth == maxDepth {
		return x.rebuild(s, want)
	}
	half := pagesFor(s.count / 2)
	if err := x.rebuild(s, half, half); err != nil {
		return err
	}
	// Tokens that are not random may have left one half nearly empty.
	x.shrink(s.prefix)
	x.shrink(s.prefix | 1<<(31-s.depth))
	return nil
}

// rebuild replaces a segment by one or two new ones, one for each element of pages. They get that
// many pages, or more if the entries do not fit. On an error the index is unchanged.
func (x *index) rebuild(old *segment, pages ...int) error {
	depth := old.depth + uint8(len(pages)-1)
	for {
		fresh := make([]*segment, 0, 2)
		for i, n := range pages {
			s, err := x.newSegment(n, old.prefix|uint32(i)<<(31-old.depth), depth)
			if err != nil {
				x.releaseAll(fresh)
				return err
			}
			s.earliest.Store(old.earliest.Load()) // still a lower bound on the expiries, so no record has to be decoded
			fresh = append(fresh, s)
		}
		full := old.copyTo(x.slab, fresh)
		if full < 0 {
			if depth > x.depth {
				x.double()
			}
			x.replace(old, fresh...)
			return nil
		}
		x.releaseAll(fresh)
		pages[full] = max(pages[full]+1, pagesFor(old.count))
	}
}

// double doubles the directory, so that it distinguishes one more bit of a token.
func (x *index) double() {
	twice := make([]*segment, 0, 2*len(x.directory))
	for _, s := range x.directory {
		twice = append(twice, s, s)
	}
	x.directory = twice
	x.depth++
}

// replace substitutes fresh segments, given in token order, for old in the directory, and releases old.
func (x *index) replace(old *segment, fresh ...*segment) {
	start := int(old.prefix >> (32 - x.depth))
	span := 1 << (x.depth - old.depth) / len(fresh)
	for i, s := range fresh {
		for j := range span {
			x.directory[start+i*span+j] = s
		}
		x.pages += len(s.pages)
	}
	x.pages -= len(old.pages)
	x.release(old)
}

// unshare replaces a segment that views refer to by a private copy.
func (x *index) unshare(s *segment) error {
	fresh, err := x.newSegment(len(s.pages), s.prefix, s.depth)
	if err != nil {
		return err
	}
	for i, p := range s.pages {
		*fresh.pages[i] = *p
	}
	fresh.count = s.count
	fresh.earliest.Store(s.earliest.Load())
	x.replace(s, fresh)
	return nil
}

// build returns a new segment with the entries, which all share the prefix. It uses more pages than
// requested if the entries do not fit.
func (x *index) build(entries []entry, pages int, prefix uint32, depth uint8) (*segment, error) {
	for ; ; pages++ {
		s, err := x.newSegment(pages, prefix, depth)
		if err != nil {
			return nil, err
		}
		if s.insertAll(x.slab, entries) {
			return s, nil
		}
		x.release(s)
	}
}

// newSegment returns an empty segment with a reference count of one.
func (x *index) newSegment(pages int, prefix uint32, depth uint8) (*segment, error) {
	s := &segment{
		pages: make([]*page, 0, pages), buckets: uint32(pages) * pageBuckets,
		prefix: prefix, depth: depth, refCount: 1,
	}
	for range pages {
		b, err := x.slab.AllocPages(pageBytes)
		if err != nil {
			x.release(s)
			return nil, fmt.Errorf("grow index: %w", err)
		}
		s.pages = append(s.pages, (*page)(b))
	}
	return s, nil
}

// release drops one reference to a segment, and frees its pages when none is left.
func (x *index) release(s *segment) {
	s.refCount--
	if s.refCount > 0 {
		return
	}
	for _, p := range s.pages {
		x.slab.FreePages(p[:])
	}
	s.pages = nil
}

func (x *index) releaseAll(segments []*segment) {
	for _, s := range segments {
		x.release(s)
	}
}

// segments returns the distinct segments in token order.
func (x *index) segments(dst []*segment) []*segment {
	for i := 0; i < len(x.directory); {
		s := x.directory[i]
		dst = append(dst, s)
		i += 1 << (x.depth - s.depth)
	}
	return dst
}

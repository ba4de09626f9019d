package state

import (
	"math/bits"
	"sync/atomic"

	"cloakroom"
	"cloakroom/securemem"
)

const (
	pageBuckets = 64
	pageBytes   = pageBuckets * bucketBytes // 4 KiB
	pageEntries = pageBuckets * bucketEntries
	// maxPages is the size beyond which a segment splits instead of growing. It limits each
	// rebuild, split and copy for a snapshot to 12,288 entries.
	maxPages = 16
	// A segment that is more than 95 % full is rebuilt to be about 75 % full. So is one that is
	// less than half full.
	fullPercent   = 95
	freshPercent  = 75
	sparsePercent = 50
)

type page [pageBytes]byte

// segment is a hash table for the tokens that share a prefix of depth bits. Each entry is in one of
// two buckets. A segment that is shared with a view is never written: the writer copies it first.
type segment struct {
	pages    []*page // off the Go heap
	buckets  uint32  // 64 a page
	count    int     // number of entries
	prefix   uint32  // the first depth bits of its tokens, then zeros
	depth    uint8
	refCount int // the index and views; at 0 the pages are freed
	// earliest is a lower bound on the expiries of the segment's living subjects, in unix seconds.
	// 0 means that none of them expires. appendExpired makes the bound exact again.
	earliest atomic.Uint32
}

// first and second return the two buckets that a token with this hash may be in. They always differ.
func (s *segment) first(hash uint64) uint32 {
	return uint32(uint64(uint32(hash)) * uint64(s.buckets) >> 32)
}

func (s *segment) second(hash uint64) uint32 {
	b := uint32(hash >> 32 * uint64(s.buckets) >> 32)
	if b == s.first(hash) {
		b++
		if b == s.buckets {
			b = 0
		}
	}
	return b
}

// bucket returns the address of a bucket and touches no byte of its page.
func (s *segment) bucket(b uint32) *bucket {
	p, at := s.pages[b/pageBuckets], b%pageBuckets*bucketBytes
	if p == nil { // the compiler's own check would load the page's first byte: a cache miss
		panic("state: a segment lacks a page")
	}
	return (*bucket)(p[at : at+bucketBytes])
}

// position locates an entry in its segment.
type position struct {
	bucket uint32
	entry  int
}

// find returns the position of a token.
func (s *segment) find(slab *securemem.Slab, token *cloakroom.RecordToken, hash uint64) (position, bool) {
	first := s.first(hash)
	b := s.bucket(first)
	if i := b.find(slab, token); i >= 0 {
		return position{first, i}, true
	}
	if b.overflows() == 0 {
		return position{}, false
	}
	second := s.second(hash)
	if i := s.bucket(second).find(slab, token); i >= 0 {
		return position{second, i}, true
	}
	return position{}, false
}

// find returns the entry of the token in this bucket, or -1.
func (b *bucket) find(slab *securemem.Slab, token *cloakroom.RecordToken) int {
	for m := b.match(tag(token)); m != 0; m &= m - 1 {
		i := bits.TrailingZeros32(m)
		if ref := b.ref(i); ref != 0 && cellHolds(slab.Bytes(ref), token) {
			return i
		}
	}
	return -1
}

// insert adds an entry for a token that is not in the segment, and moves other entries to their other
// bucket if necessary. If that does not free a position it returns false, and the segment must grow.
// All existing entries can still be found then.
func (s *segment) insert(slab *securemem.Slab, token *cloakroom.RecordToken, hash uint64, ref securemem.Ref, marks flags) bool {
	first := s.first(hash)
	b := s.bucket(first)
	if i := b.free(); i >= 0 {
		b.set(i, tag(token), ref, marks)
		s.count++
		return true
	}
	second := s.second(hash)
	at, i := second, s.bucket(second).free()
	for depth := 0; i < 0 && depth < 2; depth++ {
		at = first
		if i = s.vacate(slab, first, depth); i < 0 {
			at = second
			i = s.vacate(slab, second, depth)
		}
	}
	if i < 0 {
		return false
	}
	s.bucket(at).set(i, tag(token), ref, marks)
	if at != first {
		b.addOverflow()
	}
	s.count++
	return true
}

// vacate copies one entry of a full bucket to that entry's other bucket. It returns the entry's old
// position, which the caller must overwrite, or -1. With depth 1 it may vacate the other bucket first.
func (s *segment) vacate(slab *securemem.Slab, bucket uint32, depth int) int {
	b := s.bucket(bucket)
	b.prefetchTokens(slab)
	for i := range bucketEntries {
		token := cellToken(slab.Bytes(b.ref(i)), b.tag(i))
		hash := hashToken(&token)
		first := s.first(hash)
		to := first
		if to == bucket {
			to = s.second(hash)
		}
		j := s.bucket(to).free()
		if j < 0 && depth > 0 {
			j = s.vacate(slab, to, depth-1)
		}
		if j < 0 {
			continue
		}
		s.bucket(to).set(j, b.tag(i), b.ref(i), b.flags(i))
		if to == first {
			s.bucket(first).removeOverflow()
		} else {
			b.addOverflow()
		}
		return i
	}
	return -1
}

// remove takes the entry of a token out.
func (s *segment) remove(at position, hash uint64) {
	s.bucket(at.bucket).clear(at.entry)
	if first := s.first(hash); first != at.bucket {
		s.bucket(first).removeOverflow()
	}
	s.count--
}

// full reports whether adding more entries would exceed fullPercent.
func (s *segment) full(more int) bool {
	return (s.count+more)*100 > len(s.pages)*pageEntries*fullPercent
}

// sparse reports whether the segment should be rebuilt with fewer pages.
func (s *segment) sparse() bool {
	return len(s.pages) > 1 && s.count*100 < len(s.pages)*pageEntries*sparsePercent
}

// pagesFor returns how many pages a new segment needs to hold n entries at freshPercent.
func pagesFor(n int) int {
	perPage := pageEntries * freshPercent / 100
	return max(1, (n+perPage-1)/perPage)
}

// noteExpiry lowers the segment's earliest expiry to the given one, if that is earlier. 0 means no expiry.
func (s *segment) noteExpiry(expiry uint32) {
	if e := s.earliest.Load(); expiry != 0 && (e == 0 || expiry < e) {
		s.earliest.Store(expiry)
	}
}

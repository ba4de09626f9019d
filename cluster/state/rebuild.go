package state

import (
	"encoding/binary"

	"cloakroom"
	"cloakroom/securemem"
)

// entry is one index entry with its whole token.
type entry struct {
	token  cloakroom.RecordToken
	ref    securemem.Ref
	expiry uint32 // expiry of a living subject that expires; only Restore sets it
	flags  flags
}

// entries reads the entries of a bucket with their tokens into dst.
func (b *bucket) entries(slab *securemem.Slab, dst *[bucketEntries]entry) []entry {
	n := 0
	for i := range bucketEntries {
		if ref := b.ref(i); ref != 0 {
			e := &dst[n]
			readToken(&e.token, slab.Bytes(ref), b.tag(i))
			e.ref, e.flags = ref, b.flags(i)
			n++
		}
	}
	return dst[:n]
}

// copyTo inserts all entries of s into one fresh segment, or into two by the next bit of their tokens.
// It returns the index in fresh of a segment in which an entry did not fit, or -1.
func (s *segment) copyTo(slab *securemem.Slab, fresh []*segment) (full int) {
	var buf [bucketEntries]entry
	// Fresh buckets fill from the front, so a bucket's count is nearly always its next free position.
	// That saves searching a bucket that was just written. A wrong count only costs the search.
	var counts [2][maxPages * pageBuckets]uint8
	for b := range s.buckets {
		s.prefetchAfter(slab, b)
		for i := range s.bucket(b).entries(slab, &buf) {
			e := &buf[i]
			half := int(binary.BigEndian.Uint32(e.token[0:4])>>(31-s.depth)) & (len(fresh) - 1)
			to, hash := fresh[half], hashToken(&e.token)
			first := to.first(hash)
			count := &counts[half][first%(maxPages*pageBuckets)]
			position := int(*count)
			*count++
			if home := to.bucket(first); position < bucketEntries && home.ref(position) == 0 {
				home.set(position, tag(&e.token), e.ref, e.flags)
				to.count++
			} else if !to.insert(slab, &e.token, hash, e.ref, e.flags) {
				return half
			}
		}
	}
	return -1
}

// covers reports whether a token starts with the first depth bits of prefix.
func covers(prefix uint32, depth uint8, token *cloakroom.RecordToken) bool {
	return (binary.BigEndian.Uint32(token[0:4])^prefix)>>(32-depth) == 0
}

// prefixOf returns the first depth bits of a token, then zeros.
func prefixOf(token *cloakroom.RecordToken, depth uint8) uint32 {
	return binary.BigEndian.Uint32(token[0:4]) &^ (1<<(32-depth) - 1)
}

// countIn counts the entries whose token starts with the prefix.
func countIn(entries []entry, prefix uint32, depth uint8) int {
	n := 0
	for i := range entries {
		if covers(prefix, depth, &entries[i].token) {
			n++
		}
	}
	return n
}

// insertAll inserts entries. It returns false if one does not fit.
func (s *segment) insertAll(slab *securemem.Slab, entries []entry) bool {
	for i := range entries {
		e := &entries[i]
		if !s.insert(slab, &e.token, hashToken(&e.token), e.ref, e.flags) {
			return false
		}
		s.noteExpiry(e.expiry)
	}
	return true
}

// appendEntries appends all entries of the segment, in no order.
func (s *segment) appendEntries(slab *securemem.Slab, dst []entry) []entry {
	var buf [bucketEntries]entry
	for b := range s.buckets {
		s.prefetchAfter(slab, b)
		dst = append(dst, s.bucket(b).entries(slab, &buf)...)
	}
	return dst
}

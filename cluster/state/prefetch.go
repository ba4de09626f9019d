package state

import (
	"encoding/binary"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/prefetch"
	"cloakroom/securemem"
)

// The functions in this file only give hints to the CPU cache. No result depends on them.

// prefetchCommand prefetches the buckets that a command will read.
func (x *index) prefetchCommand(c *command.Command) {
	x.prefetchBuckets(&c.Subject)
	for i := range c.Fields {
		x.prefetchBuckets(&c.Fields[i].Token)
	}
	for i := range c.Links {
		x.prefetchBuckets(&c.Links[i].Token)
	}
}

// prefetchBuckets prefetches both buckets of a token, since inserting one often needs the second.
func (x *index) prefetchBuckets(token *cloakroom.RecordToken) {
	s, hash := x.segment(binary.BigEndian.Uint32(token[0:4])), hashToken(token)
	prefetch.Line(s.bucket(s.first(hash)))
	prefetch.Line(s.bucket(s.second(hash)))
}

// prefetchTokens prefetches the tokens in all cells of a bucket.
func (b *bucket) prefetchTokens(slab *securemem.Slab) {
	for i := range bucketEntries {
		if ref := b.ref(i); ref != 0 {
			prefetch.Bytes(slab.Bytes(ref)[:cellHead+1])
		}
	}
}

// scanAhead is how many buckets a scan prefetches ahead.
const scanAhead = 3

// prefetchAfter prefetches the tokens of a later bucket, for a scan that has reached bucket b.
func (s *segment) prefetchAfter(slab *securemem.Slab, b uint32) {
	if b+scanAhead < s.buckets {
		s.bucket(b + scanAhead).prefetchTokens(slab)
	}
}

// prefetchSubjectsAfter is prefetchAfter for a scan that reads only the records with the subject flag.
func (s *segment) prefetchSubjectsAfter(slab *securemem.Slab, b uint32) {
	if b+scanAhead >= s.buckets {
		return
	}
	later := s.bucket(b + scanAhead)
	for i := range bucketEntries {
		if ref := later.ref(i); ref != 0 && later.flags(i)&subject != 0 {
			prefetch.Bytes(slab.Bytes(ref))
		}
	}
}

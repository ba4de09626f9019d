package state

import (
	"encoding/binary"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/prefetch"
	"cloakroom/securemem"
)

// These are the writer's hints to the cache. No result depends on them.

// prefetchCommand asks for the buckets that a command will look at.
func (x *index) prefetchCommand(c *command.Command) {
	x.prefetchBuckets(&c.Subject)
	for i := range c.Fields {
		x.prefetchBuckets(&c.Fields[i].Token)
	}
	for i := range c.Links {
		x.prefetchBuckets(&c.Links[i].Token)
	}
}

// prefetchBuckets asks for both buckets of a token, since a new one often needs the second.
func (x *index) prefetchBuckets(token *cloakroom.Token) {
	s, hash := x.segment(binary.BigEndian.Uint32(token[0:4])), spread(token)
	prefetch.Line(s.bucket(s.first(hash)))
	prefetch.Line(s.bucket(s.second(hash)))
}

// prefetchTokens asks for the tokens in all slots of a bucket.
func (b *bucket) prefetchTokens(slab *securemem.Slab) {
	for i := range bucketEntries {
		if ref := b.ref(i); ref != 0 {
			prefetch.Bytes(slab.Bytes(ref)[:slotHead+1])
		}
	}
}

// prefetchAfter runs ahead of a walk over all slots that has come to bucket b.
func (s *segment) prefetchAfter(slab *securemem.Slab, b uint32) {
	const ahead = 3 // buckets
	if b+ahead < s.buckets {
		s.bucket(b + ahead).prefetchTokens(slab)
	}
}

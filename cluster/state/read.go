package state

import (
	"encoding/binary"
	"math"
	"math/bits"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/prefetch"
	"cloakroom/securemem"
)

// readStage is how many tokens go through the stages of a read together.
const readStage = 128

// ShardRead is one machine's part of a read. The read sets Spans[i] to the location of the record of
// Tokens[i].
type ShardRead struct {
	Machine *Machine
	Tokens  []cloakroom.RecordToken
	Spans   []command.Span // one span for each token
}

// Read appends to dst a span for each token, and the token's encrypted record if there is one.
// Expired records are included; the caller hides them by comparing with dst.Time. Read does not
// allocate once dst is large enough.
func (m *Machine) Read(tokens []cloakroom.RecordToken, dst *command.Records) {
	share := [1]ShardRead{{m, tokens, dst.Extend(len(tokens))}}
	ReadShares(share[:], dst, 0)
}

// ReadShares is Read over several machines of one process together. For a page of 100 tokens over
// 16 shards that is twice as fast as reading one machine after the other (BenchmarkRead100).
//
// All callers must list machines in the same order, and each machine only once. ReadShares holds all
// their read locks together, so readers with different orders could deadlock with waiting writers.
//
// Tokens are looked up in stages (all buckets, then all cells, then all copies), so that the cache
// misses of a stage overlap. Those misses take most of the time.
//
// ReadShares stops before dst.Buf would exceed limit bytes; 0 means no limit. It returns how many
// tokens it has answered, counted over all shares in order. The spans of the others are unchanged.
func ReadShares(shares []ShardRead, dst *command.Records, limit int) (answered int) {
	for i := range shares {
		shares[i].Machine.mu.RLock()
		dst.Time = max(dst.Time, shares[i].Machine.time)
		dst.Schema = max(dst.Schema, shares[i].Machine.schema)
	}
	r := pipelinePool.Get().(*pipeline)
	r.limit = limit
	r.full = false
	r.answered = 0
	if limit <= 0 {
		r.limit = math.MaxInt
	}
	for i := range shares {
		share := &shares[i]
		for j := range share.Tokens {
			if r.n == readStage {
				r.finish(dst)
			}
			if r.full {
				break
			}
			r.begin(share.Machine, &share.Tokens[j], &share.Spans[j])
		}
	}
	r.finish(dst)
	for i := range shares {
		shares[i].Machine.mu.RUnlock()
	}
	answered = r.answered
	pipelinePool.Put(r)
	return answered
}

// pipelinePool keeps pipelines (5 kB each) off the stack of each connection, which securemem.Do wipes twice per
// request.
var pipelinePool = sync.Pool{New: func() any { return new(pipeline) }}

// lookup is the state of one token in a pipeline.
type lookup struct {
	machine *Machine
	token   *cloakroom.RecordToken
	span    *command.Span
	bucket  *bucket
	ref     securemem.Ref // the candidate: a cell with the token's tag; 0: none
	flags   flags
}

// pipeline looks up as many as readStage tokens together. Each stage prefetches the memory that the
// next stage reads.
type pipeline struct {
	lookups  [readStage]lookup
	n        int
	limit    int  // maximum length of the buffer
	full     bool // the next record would go beyond limit
	answered int  // tokens that have their spans
}

// begin adds a token to the pipeline and prefetches its first bucket.
func (r *pipeline) begin(m *Machine, token *cloakroom.RecordToken, span *command.Span) {
	f := &r.lookups[r.n]
	r.n++
	f.machine = m
	f.token = token
	f.span = span
	f.ref = 0
	s := f.segment()
	f.bucket = s.bucket(s.first(hashToken(token)))
	prefetch.Line(f.bucket)
}

func (f *lookup) segment() *segment {
	return f.machine.index.segment(binary.BigEndian.Uint32(f.token[0:4]))
}

// finish runs the remaining stages for all tokens, copies their records to dst, and empties the pipeline.
func (r *pipeline) finish(dst *command.Records) {
	overflows := make([]uint8, 0, readStage) // the lookups that need their second bucket
	for i := range r.lookups[:r.n] {
		f := &r.lookups[i]
		found := f.candidate()
		if !found && f.bucket.overflows() != 0 {
			s := f.segment()
			f.bucket = s.bucket(s.second(hashToken(f.token)))
			prefetch.Line(f.bucket)
			overflows = append(overflows, uint8(i))
		}
	}
	for _, i := range overflows {
		r.lookups[i].candidate()
	}
	for i := range r.lookups[:r.n] {
		if r.full || !r.lookups[i].copyRecord(dst, r.limit) {
			r.full = true
			break
		}
		r.answered++
	}
	r.n = 0
}

// cellAhead is how many bytes of a cell are prefetched. The CPU's own prefetcher handles longer copies.
const cellAhead = 256

// candidate prefetches every cell of the bucket with the token's tag, and keeps the last one in f.ref.
// It reports whether there is one.
func (f *lookup) candidate() bool {
	for match := f.bucket.match(tag(f.token)); match != 0; match &= match - 1 {
		i := bits.TrailingZeros32(match)
		if ref := f.bucket.ref(i); ref != 0 {
			f.ref = ref
			f.flags = f.bucket.flags(i)
			cell := f.machine.slab.Bytes(ref)
			prefetch.Bytes(cell[:min(len(cell), cellAhead)])
		}
	}
	return f.ref != 0
}

// copyRecord appends the token's record to dst and sets its span. If the candidate cell belongs to another
// token, it falls back to index.find. It returns false if dst.Buf would exceed limit bytes.
func (f *lookup) copyRecord(dst *command.Records, limit int) bool {
	m := f.machine
	if f.ref == 0 {
		*f.span = command.Span{}
		return true
	}
	cell := m.slab.Bytes(f.ref)
	flags := f.flags
	if !cellHolds(cell, f.token) {
		k := newKey(f.token)
		s, at, ok := m.index.find(&k)
		if !ok {
			*f.span = command.Span{}
			return true
		}
		b := s.bucket(at.bucket)
		cell = m.slab.Bytes(b.ref(at.entry))
		flags = b.flags(at.entry)
	}
	first, rest := m.heads.record(cell, flags)
	length := len(first) + len(rest)
	if length > limit-len(dst.Buf) {
		return false
	}
	*f.span = command.Span{Off: uint32(len(dst.Buf)), Len: uint32(length)}
	dst.Buf = append(append(dst.Buf, first...), rest...)
	return true
}

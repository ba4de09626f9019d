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

// Share is one machine's part of a read: where span i goes that tells of the
// record of token i.
type Share struct {
	Machine *Machine
	Tokens  []cloakroom.Token
	Spans   []command.Span // as many as tokens
}

// Read appends, for each token, a span to dst and the sealed record's bytes,
// if there is one. Expired records are among them: the reader hides them by
// dst.Time. It allocates nothing once dst is large enough.
func (m *Machine) Read(tokens []cloakroom.Token, dst *command.Records) {
	share := [1]Share{{m, tokens, dst.Extend(len(tokens))}}
	ReadShares(share[:], dst, 0)
}

// ReadShares is Read over several machines of one process together, which is
// twice as fast as one after the other for a page of 100 tokens over 16 shards
// (BenchmarkRead100). All callers give machines in the same order, each machine
// once: their locks are held together, and a writer that waits between two
// readers who took them in different orders would stop all three.
//
// Tokens go in stages (first all buckets, then all slots, then all copies), so
// that the cache misses of a stage overlap: that is most of the time.
//
// Before dst.Buf would become longer than limit bytes it stops; 0: no limit.
// It returns how many tokens have their spans, counted over all shares in
// order. The spans of the others are as they were.
func ReadShares(shares []Share, dst *command.Records, limit int) (answered int) {
	for i := range shares {
		shares[i].Machine.mu.RLock()
		dst.Time = max(dst.Time, shares[i].Machine.time)
		dst.Schema = max(dst.Schema, shares[i].Machine.schema)
	}
	r := stagesPool.Get().(*stages)
	r.limit, r.full, r.answered = limit, false, 0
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
	stagesPool.Put(r)
	return answered
}

// stagesPool keeps 5 kB off the stack of each connection, which securemem.Do wipes twice for each request.
var stagesPool = sync.Pool{New: func() any { return new(stages) }}

// finding is where a token stands on its way through the stages.
type finding struct {
	machine *Machine
	token   *cloakroom.Token
	span    *command.Span
	bucket  *bucket
	ref     securemem.Ref // the candidate: a slot with the token's tag; 0: none
	mark    mark
}

// stages are the tokens that go together. Each stage prefetches what the next one reads.
type stages struct {
	findings [readStage]finding
	n        int
	limit    int  // bytes of the buffer
	full     bool // the next record would go beyond limit
	answered int  // tokens that have their spans
}

// begin takes a token into the first stage and prefetches its bucket.
func (r *stages) begin(m *Machine, token *cloakroom.Token, span *command.Span) {
	f := &r.findings[r.n]
	r.n++
	f.machine, f.token, f.span, f.ref = m, token, span, 0
	s := f.segment()
	f.bucket = s.bucket(s.first(spread(token)))
	prefetch.Line(f.bucket)
}

func (f *finding) segment() *segment {
	return f.machine.index.segment(binary.BigEndian.Uint32(f.token[0:4]))
}

// finish takes all tokens through the other stages.
func (r *stages) finish(dst *command.Records) {
	strays := make([]uint8, 0, readStage) // the findings that need their second bucket
	for i := range r.findings[:r.n] {
		if f := &r.findings[i]; !f.candidate() && f.bucket.strays() != 0 {
			s := f.segment()
			f.bucket = s.bucket(s.second(spread(f.token)))
			prefetch.Line(f.bucket)
			strays = append(strays, uint8(i))
		}
	}
	for _, i := range strays {
		r.findings[i].candidate()
	}
	for i := range r.findings[:r.n] {
		if r.full = r.full || !r.findings[i].copyRecord(dst, r.limit); r.full {
			break
		}
		r.answered++
	}
	r.n = 0
}

// slotAhead is how many bytes of a slot are prefetched. The processor follows a longer copy.
const slotAhead = 256

// candidate prefetches every slot of the bucket with the token's tag, and reports whether
// there is one.
func (f *finding) candidate() bool {
	for match := f.bucket.match(tag(f.token)); match != 0; match &= match - 1 {
		i := bits.TrailingZeros32(match)
		if ref := f.bucket.ref(i); ref != 0 {
			f.ref, f.mark = ref, f.bucket.mark(i)
			slot := f.machine.slab.Bytes(ref)
			prefetch.Bytes(slot[:min(len(slot), slotAhead)])
		}
	}
	return f.ref != 0
}

// copyRecord copies the record of a token out. It takes the plain look-up if the candidate is
// another token's. It returns false if the record does not fit within limit bytes of the buffer.
func (f *finding) copyRecord(dst *command.Records, limit int) bool {
	m := f.machine
	if f.ref == 0 {
		*f.span = command.Span{}
		return true
	}
	slot, mark := m.slab.Bytes(f.ref), f.mark
	if !slotHolds(slot, f.token) {
		k := newKey(f.token)
		s, at, ok := m.index.find(&k)
		if !ok {
			*f.span = command.Span{}
			return true
		}
		b := s.bucket(at.bucket)
		slot, mark = m.slab.Bytes(b.ref(at.entry)), b.mark(at.entry)
	}
	first, rest := m.heads.record(slot, mark)
	length := len(first) + len(rest)
	if length > limit-len(dst.Buf) {
		return false
	}
	*f.span = command.Span{Off: uint32(len(dst.Buf)), Len: uint32(length)}
	dst.Buf = append(append(dst.Buf, first...), rest...)
	return true
}

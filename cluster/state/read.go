package state

import (
	"math"
	"math/bits"
	"runtime"

	"cloakroom"
	"cloakroom/cluster/command"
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
	r := stages{limit: limit}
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
	return r.answered
}

// finding is where a token stands on its way through the stages.
type finding struct {
	machine *Machine
	token   *cloakroom.Token
	span    *command.Span
	bucket  *bucket       // nil: the token is not there
	ref     securemem.Ref // 0: no candidate
	mark    mark
}

// stages are the tokens that go together.
type stages struct {
	findings [readStage]finding
	n        int
	touch    byte // of all lines touched, so that the loads are made
	limit    int  // bytes of the buffer
	full     bool // the next record would go beyond limit
	answered int  // tokens that have their spans
}

// begin takes a token into the first stage and touches its bucket.
func (r *stages) begin(m *Machine, token *cloakroom.Token, span *command.Span) {
	k := newKey(token)
	s := m.index.segment(k.prefix)
	b := s.bucket(s.first(k.hash))
	r.touch |= b.tag(0)
	r.findings[r.n] = finding{machine: m, token: token, span: span, bucket: b}
	r.n++
}

// finish takes all tokens through the other stages.
func (r *stages) finish(dst *command.Records) {
	for i := range r.findings[:r.n] {
		r.touch |= r.findings[i].candidate()
	}
	runtime.KeepAlive(r.touch)
	for i := range r.findings[:r.n] {
		if r.full = r.full || !r.findings[i].copyRecord(dst, r.limit); r.full {
			break
		}
		r.answered++
	}
	r.n = 0
}

// candidate finds the first entry of the bucket with the token's tag and
// touches both ends of its slot.
func (f *finding) candidate() byte {
	m := f.machine
	match := f.bucket.match(tag(f.token))
	if match == 0 {
		if f.bucket.strays() == 0 {
			f.bucket = nil
			return 0
		}
		k := newKey(f.token)
		s := m.index.segment(k.prefix)
		return s.bucket(s.second(k.hash)).tag(0)
	}
	i := bits.TrailingZeros32(match)
	f.ref, f.mark = f.bucket.ref(i), f.bucket.mark(i)
	if f.ref == 0 {
		return 0
	}
	slot := m.slab.Bytes(f.ref)
	return slot[0] | slot[len(slot)-1]
}

// copyRecord copies the record of a token out, looking again if the candidate is
// another's (1 in 20) or the token lives in its second bucket. It returns false
// if the record does not fit within limit bytes of the buffer.
func (f *finding) copyRecord(dst *command.Records, limit int) bool {
	m, token := f.machine, f.token
	var slot []byte
	mark := f.mark
	if f.ref != 0 {
		slot = m.slab.Bytes(f.ref)
	}
	if f.bucket != nil && (slot == nil || !slotHolds(slot, token)) {
		slot = nil
		k := newKey(token)
		if s, at, ok := m.index.find(&k); ok {
			b := s.bucket(at.bucket)
			slot, mark = m.slab.Bytes(b.ref(at.entry)), b.mark(at.entry)
		}
	}
	if slot == nil {
		*f.span = command.Span{}
		return true
	}
	record := slotRecord(slot, mark)
	if len(record) > limit-len(dst.Buf) {
		return false
	}
	*f.span = command.Span{Off: uint32(len(dst.Buf)), Len: uint32(len(record))}
	dst.Buf = append(dst.Buf, record...)
	return true
}

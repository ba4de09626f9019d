package subjects

import (
	"bytes"
	"sync"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/node/internal/api"
	"cloakroom/node/record"
	"cloakroom/securemem"
)

// firstFetchBytes bounds the records that a read copies before it knows its size. Any one record fits.
const firstFetchBytes = 128 << 10

// largeBufferBytes is more than the buffer of a first fetch grows to.
const largeBufferBytes = 2 * firstFetchBytes

// recordBuffers recycles the memory of records. As garbage, that of 200 large resolves doubled a node's heap.
type recordBuffers struct{ small, large sync.Pool }

func (p *recordBuffers) poolFor(n int) *sync.Pool {
	if n > largeBufferBytes {
		return &p.large
	}
	return &p.small
}

// get returns an empty buffer with room for n bytes.
func (p *recordBuffers) get(n int) []byte {
	if buf, _ := p.poolFor(n).Get().(*[]byte); buf != nil && cap(*buf) >= n {
		return (*buf)[:0]
	}
	return make([]byte, 0, n)
}

func (p *recordBuffers) put(buf []byte) {
	if cap(buf) > 0 {
		p.poolFor(cap(buf)).Put(&buf)
	}
}

// beginFetch prepares the loop that fetches a read's records. It limits their size until the read is admitted.
func (r *read) beginFetch(req *api.Request) {
	r.derivations = 0
	if req.Admission == nil {
		return
	}
	if r.records.Buf == nil {
		r.records.Buf = r.buffers.get(0)
	}
	r.records.Limit = firstFetchBytes
	r.resetFollowUps()
}

// admit sizes the answer by the fetched records. If an answer of that size must wait for its turn, it drops the
// records, waits, and returns errWaited. Otherwise it returns errCut if the fetch was cut off at its limit.
func (r *read) admit(req *api.Request, cut bool) error {
	if r.records.Limit == 0 { // the read is admitted already, or takes no turns
		return nil
	}
	size := r.answerSize()
	if !req.Admission.Admit(size) {
		if err := r.awaitTurn(req, size); err != nil {
			return err
		}
		r.makeRoom(size.Records)
		return errWaited
	}
	if cut {
		r.makeRoom(size.Records)
		return errCut
	}
	r.records.Limit = 0
	return nil
}

// makeRoom prepares another fetch, which is expected to copy n bytes of records.
func (r *read) makeRoom(n int) {
	r.records.Limit = max(r.records.Limit, 2*n)
	if cap(r.records.Buf) < n {
		r.dropRecords()
		r.records.Buf = r.buffers.get(n)
	}
	r.resetFollowUps()
}

// resetFollowUps keeps the records of an earlier fetch out of the next [read.answerSize].
func (r *read) resetFollowUps() {
	r.second.records.Reset()
	r.secondaryTargets.records.Reset()
	r.confirmation.records.Reset()
}

// awaitTurn waits until the node admits an answer of that size. It frees the fetched records first. The request's body
// is released during the wait, so it copies the names that point into it.
func (r *read) awaitTurn(req *api.Request, size api.AnswerSize) error {
	r.dropRecords()
	for _, b := range r.withFollowUps() {
		b.records = command.Records{Limit: b.records.Limit}
		b.tokens = nil
		b.column = nil
		b.parts = nil
	}
	r.scope.field = bytes.Clone(r.scope.field)
	r.scope.domain = bytes.Clone(r.scope.domain)
	for i, name := range r.scope.also {
		r.scope.also[i] = bytes.Clone(name)
	}
	r.scope.bodyGone = true
	if err := req.Admission.Await(size); err != nil {
		return err
	}
	r.caller = req.Caller
	return nil
}

// dropRecords passes the memory of the records on to other reads.
func (r *read) dropRecords() {
	r.buffers.put(r.records.Buf)
	r.records.Buf = nil
	r.secondary = secondaries{}
}

// answerSize estimates the memory that the answer needs, from the records that the caller may see. If a fetch has
// stopped at its limit of bytes, it extrapolates from the records so far.
func (r *read) answerSize() (size api.AnswerSize) {
	longest := 0
	for _, b := range r.withFollowUps() {
		var count, total int
		for _, span := range b.records.Spans {
			if span.Len > 0 {
				count++
				total += int(span.Len)
				longest = max(longest, int(span.Len))
			}
		}
		if b.records.Cut {
			perSpan := total / max(count, 1)
			total = min(perSpan*len(b.records.Spans), len(b.ids)*cloakroom.MaxSubjectBytes)
			total = max(total, b.records.Limit)
		}
		size.Records += total
		size.JSON += total - count*securemem.TagBytes
	}
	each := cloakroom.PseudonymTextLen + len(`"":{},`)
	if r.scope.field != nil {
		each *= 2 // a search also lists the ids
	}
	for _, f := range r.fields {
		each += len(f.QuotedName) // a record's header leaves room for the quotes, the comma and some escapes
		size.Scratch = max(size.Scratch, longest+record.MaskBound(f.RecordType, longest))
	}
	size.JSON += 128 + len(r.ids)*each
	return size
}

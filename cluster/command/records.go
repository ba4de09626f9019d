package command

import "slices"

// Records holds the encrypted records that a read copied from one or more shards. It has one span for
// each requested record token, in the order of the request. Reads append, so one Records serves all shards
// of a request. [Records.Reset] prepares it for the next request.
type Records struct {
	Buf   []byte
	Spans []Span
	// Time is the latest shard time among the shards read, in unix milliseconds. The reader must hide
	// records whose expiry is at or before it.
	Time uint64
	// Schema is the highest schema epoch among the shards read. A reader with an older schema may have
	// been given fields that are retired by now.
	Schema uint32

	// Limit, unless it is 0, makes a read of the cluster stop when Buf has about that many bytes. The read then sets
	// Cut, and an empty span no longer means that the record does not exist.
	Limit int
	Cut   bool
}

// Span locates a record in [Records.Buf], in bytes. Len is 0 if the record does not exist.
type Span struct{ Off, Len uint32 }

// Reset empties r and keeps its memory and its limit.
func (r *Records) Reset() {
	*r = Records{Buf: r.Buf[:0], Spans: r.Spans[:0], Limit: r.Limit}
}

// Extend appends n empty spans and returns them.
func (r *Records) Extend(n int) []Span {
	from := len(r.Spans)
	r.Spans = slices.Grow(r.Spans, n)[:from+n]
	clear(r.Spans[from:])
	return r.Spans[from:]
}

// Add copies a record to the end of Buf, and returns its span.
func (r *Records) Add(record []byte) Span {
	if len(record) == 0 {
		return Span{}
	}
	span := Span{Off: uint32(len(r.Buf)), Len: uint32(len(record))}
	r.Buf = append(r.Buf, record...)
	return span
}

// At returns the record of the i-th token requested since the last reset, or nil if there is none.
// The result shares memory with Buf and is valid until the next read or reset.
func (r *Records) At(i int) []byte {
	span := r.Spans[i]
	if span.Len == 0 {
		return nil
	}
	return r.Buf[span.Off : span.Off+span.Len : span.Off+span.Len]
}

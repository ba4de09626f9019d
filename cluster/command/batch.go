package command

import (
	"encoding/binary"

	"cloakroom"
)

// Format 1 of a batch, which is the plaintext of one log entry. The batch is encrypted as a whole
// before Raft sees it. Integers are big-endian.
//
//	offset  size  content
//	0       1     format, 1
//	1       4     number of items
//	5       …     items: 4 length, … command
const (
	formatBatch = 1
	// BatchOverhead is the size of a batch's header.
	BatchOverhead = 5
	// ItemOverhead is how many bytes a batch needs for each command, besides the command itself.
	ItemOverhead = 4
)

// BeginBatch appends the header of a batch to dst. Add commands with [AppendItem], and then
// call [EndBatch].
func BeginBatch(dst []byte) []byte {
	return append(dst, formatBatch, 0, 0, 0, 0)
}

// AppendItem appends one command to a batch begun with [BeginBatch].
func AppendItem(dst []byte, c *Command) []byte {
	dst = binary.BigEndian.AppendUint32(dst, uint32(c.Size()))
	return c.Append(dst)
}

// EndBatch writes the number of items into the header. batch must start at the header.
func EndBatch(batch []byte, items int) {
	binary.BigEndian.PutUint32(batch[1:], uint32(items))
}

// Batch iterates over the items of an encoded batch. It shares memory with the encoded batch.
type Batch struct {
	rest  []byte
	items int
}

// OpenBatch returns an iterator over an encoded batch. It checks the header and the lengths of all
// items, but not the commands. It returns [cloakroom.ErrMalformed] for invalid framing.
func OpenBatch(b []byte) (Batch, error) {
	r := reader{rest: b}
	if r.take(1)[0] != formatBatch {
		return Batch{}, cloakroom.ErrMalformed
	}
	items := r.uint32()
	if uint64(items)*ItemOverhead > uint64(len(r.rest)) {
		return Batch{}, cloakroom.ErrMalformed
	}
	batch := Batch{rest: r.rest, items: int(items)}
	for range items {
		n := r.uint32()
		if uint64(n) > uint64(len(r.rest)) {
			return Batch{}, cloakroom.ErrMalformed
		}
		r.take(int(n))
	}
	if r.short || len(r.rest) != 0 {
		return Batch{}, cloakroom.ErrMalformed
	}
	return batch, nil
}

// UnknownBatch reports whether an encoded batch has a format that this program does not know.
func UnknownBatch(b []byte) bool { return len(b) > 0 && b[0] != formatBatch }

// Len returns how many items are left.
func (b *Batch) Len() int { return b.items }

// Next returns the next item, an encoded command, and false at the end.
func (b *Batch) Next() ([]byte, bool) {
	if b.items == 0 {
		return nil, false
	}
	b.items--
	r := reader{rest: b.rest}
	item := r.take(int(r.uint32()))
	b.rest = r.rest
	return item, true
}

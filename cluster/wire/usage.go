package wire

import "encoding/binary"

// UsageReply has a node's counts of requests, subjects and memory.
//
//	offset  size  content
//	0       1     format, 1
//	1       8     requests that have read people since the node started
//	9       8     requests that have changed people since then
//	17      8     subjects in the shards that the node leads
//	25      8     bytes of record memory in use
type UsageReply struct{ Reads, Writes, Subjects, Memory uint64 }

// Append appends the message to dst.
func (m *UsageReply) Append(dst []byte) []byte {
	dst = append(dst, format)
	for _, n := range [...]uint64{m.Reads, m.Writes, m.Subjects, m.Memory} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return dst
}

// Decode reads one message.
func (m *UsageReply) Decode(b []byte) error {
	r := newReader(b)
	*m = UsageReply{Reads: r.uint64(), Writes: r.uint64(), Subjects: r.uint64(), Memory: r.uint64()}
	return r.end()
}

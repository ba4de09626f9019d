package wire

import "encoding/binary"

// clockTag distinguishes the clock messages from an [EnterRequest] and its reply.
const clockTag = "clock"

// ClockRequest asks a node for its time. It needs no authentication.
//
//	offset  size  content
//	0       1     format, 1
//	1       2+5   "clock"
type ClockRequest struct{}

// Append appends the message to dst.
func (m *ClockRequest) Append(dst []byte) []byte { return appendString(append(dst, format), clockTag) }

// Decode reads one message.
func (m *ClockRequest) Decode(b []byte) error {
	r := newReader(b)
	r.require(string(r.raw()) == clockTag)
	return r.end()
}

// ClockReply answers a [ClockRequest].
//
//	offset  size  content
//	0       1     format, 1
//	1       2+5   "clock"
//	8       8     the node's clock, Unix milliseconds
//	16      2+…   the node's name
type ClockReply struct {
	Now  int64
	Node string
}

// Append appends the message to dst.
func (m *ClockReply) Append(dst []byte) []byte {
	dst = appendString(append(dst, format), clockTag)
	return appendString(binary.BigEndian.AppendUint64(dst, uint64(m.Now)), m.Node)
}

// Decode reads one message.
func (m *ClockReply) Decode(b []byte) error {
	r := newReader(b)
	r.require(string(r.raw()) == clockTag)
	m.Now, m.Node = int64(r.uint64()), r.string()
	return r.end()
}

package wire

import "encoding/binary"

// Empty is the request of [Ready], and the request and the reply of [Shutdown].
//
//	offset  size  content
//	0       1     format, 1
type Empty struct{}

// Append appends the message to dst.
func (*Empty) Append(dst []byte) []byte { return append(dst, format) }

// Decode reads one message.
func (*Empty) Decode(b []byte) error {
	r := newReader(b)
	return r.end()
}

// ReadyReply says whether a node serves API requests, and from which nodes it has not heard.
//
//	offset  size  content
//	0       1     format, 1
//	1       2+…   the problem type with which it refuses requests, empty if it serves
//	…       4     the number of nodes from which it has not heard
//	…       2+…   the name of each
type ReadyReply struct {
	Refusal string
	Unheard []string
}

// maxUnheard is far above the number of nodes in any cluster.
const maxUnheard = 1 << 12

// Append appends the message to dst.
func (m *ReadyReply) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(appendString(append(dst, format), m.Refusal), uint32(len(m.Unheard)))
	for _, node := range m.Unheard {
		dst = appendString(dst, node)
	}
	return dst
}

// Decode reads one message.
func (m *ReadyReply) Decode(b []byte) error {
	r := newReader(b)
	m.Refusal, m.Unheard = r.string(), nil
	for range r.count(maxUnheard, 2) {
		m.Unheard = append(m.Unheard, r.string())
	}
	return r.end()
}

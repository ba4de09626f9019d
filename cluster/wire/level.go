package wire

import "encoding/binary"

// LevelRequest asks a node for the newest cluster level that its program supports.
// The first release answers malformed, which means level 0.
//
//	offset  size  content
//	0       1     format, 1
//	1       4     level that the cluster is about to raise to: the node prepares its
//	              data folder for it before answering; 0: nothing to prepare
type LevelRequest struct{ Prepare uint32 }

// Append appends the message to dst.
func (m *LevelRequest) Append(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(append(dst, format), m.Prepare)
}

// Decode reads one message.
func (m *LevelRequest) Decode(b []byte) error {
	r := newReader(b)
	m.Prepare = r.uint32()
	return r.end()
}

// LevelReply answers a [LevelRequest].
//
//	offset  size  content
//	0       1     format, 1
//	1       4     level
//	5       2+…   version of the program, for people
type LevelReply struct {
	Level   uint32
	Version string
}

// Append appends the message to dst.
func (m *LevelReply) Append(dst []byte) []byte {
	return appendString(binary.BigEndian.AppendUint32(append(dst, format), m.Level), m.Version)
}

// Decode reads one message.
func (m *LevelReply) Decode(b []byte) error {
	r := newReader(b)
	m.Level, m.Version = r.uint32(), r.string()
	return r.end()
}

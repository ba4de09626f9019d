package wire

import "encoding/binary"

// GiveLeadRequest asks the leader of a group to transfer leadership to another voter.
//
//	offset  size  content
//	0       1     format, 1
//	1       4     group
//	5       4     generation
//	9       2+…   ID of the new leader's replica, not empty
type GiveLeadRequest struct {
	Group, Generation uint32
	To                string
}

// Append appends the message to dst.
func (m *GiveLeadRequest) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, format), m.Group)
	dst = binary.BigEndian.AppendUint32(dst, m.Generation)
	return appendString(dst, m.To)
}

// Decode reads one message.
func (m *GiveLeadRequest) Decode(b []byte) error {
	r := newReader(b)
	m.Group, m.Generation, m.To = r.uint32(), r.uint32(), r.string()
	r.require(m.To != "")
	return r.end()
}

// GiveLeadReply answers a [GiveLeadRequest]. [OK] means that the node no longer leads the group.
//
//	offset  size  content
//	0       1     format, 1
//	1       1     code
type GiveLeadReply struct{ Code Code }

// Append appends the message to dst.
func (m *GiveLeadReply) Append(dst []byte) []byte { return append(dst, format, byte(m.Code)) }

// Decode reads one message.
func (m *GiveLeadReply) Decode(b []byte) error {
	r := newReader(b)
	m.Code = r.code()
	return r.end()
}

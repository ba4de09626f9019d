package wire

import (
	"encoding/binary"

	"cloakroom"
)

// MaxLiving bounds the record tokens of one [LivingReply].
const MaxLiving = 8192

// LivingRequest asks the leader of a shard for the next page of its subjects' record tokens, in order.
//
//	offset  size  content
//	0       1     format, 1
//	1       4     group
//	5       4     generation
//	9       16    the token after which the page starts
type LivingRequest struct {
	Group, Generation uint32
	After             cloakroom.RecordToken
}

// Append appends the message to dst.
func (m *LivingRequest) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, format), m.Group)
	return append(binary.BigEndian.AppendUint32(dst, m.Generation), m.After[:]...)
}

// Decode reads one message.
func (m *LivingRequest) Decode(b []byte) error {
	r := newReader(b)
	*m = LivingRequest{r.uint32(), r.uint32(), cloakroom.RecordToken(r.take(16))}
	return r.end()
}

// LivingReply answers a [LivingRequest]. An empty list means that there are no more subjects.
//
//	offset  size  content
//	0       1     format, 1
//	1       1     code
//	2       4     number of tokens, at most MaxLiving
//	6       16 ×  token
type LivingReply struct {
	Code   Code
	Tokens []cloakroom.RecordToken
}

// Append appends the message to dst.
func (m *LivingReply) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, format, byte(m.Code)), uint32(len(m.Tokens)))
	for i := range m.Tokens {
		dst = append(dst, m.Tokens[i][:]...)
	}
	return dst
}

// Decode reads one message and reuses its memory.
func (m *LivingReply) Decode(b []byte) error {
	r := newReader(b)
	m.Code, m.Tokens = r.code(), m.Tokens[:0]
	for range r.count(MaxLiving, 16) {
		m.Tokens = append(m.Tokens, cloakroom.RecordToken(r.take(16)))
	}
	return r.end()
}

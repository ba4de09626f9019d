package wire

import (
	"encoding/binary"
	"time"
)

// ViewLeaseRequest asks the leader of the directory for a lease on the caller's view. The lease is for
// the caller's current incarnation.
//
//	offset  size  content
//	0       1     format, 1
//	1       8     term of the caller's replica of the directory
//	9       2+…   ID of that replica, empty if the caller has none in service
//
// The term confirms to the leader that the replica has not voted for a newer one; see [ReadRequest].
type ViewLeaseRequest struct {
	Term    uint64
	Replica []byte // aliases the message
}

// Append appends the message to dst.
func (m *ViewLeaseRequest) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, format), m.Term)
	return appendString(dst, m.Replica)
}

// Decode reads one message.
func (m *ViewLeaseRequest) Decode(b []byte) error {
	r := newReader(b)
	m.Term, m.Replica = r.uint64(), r.raw()
	return r.end()
}

// ViewLeaseReply answers a [ViewLeaseRequest]. Length and Epoch are set if Code is [OK], and Hint otherwise.
//
//	offset  size  content
//	0       1     format, 1
//	1       1     code
//	ok:
//	2       4     length of the lease, milliseconds
//	6       8     epoch that the caller's view must reach before it uses the lease
//	otherwise:
//	2       2+…   ID of the replica that leads, empty if unknown
type ViewLeaseReply struct {
	Code   Code
	Length time.Duration // whole milliseconds, below 2^32 of them
	Epoch  uint64
	Hint   string
}

// Append appends the message to dst.
func (m *ViewLeaseReply) Append(dst []byte) []byte {
	dst = append(dst, format, byte(m.Code))
	if m.Code != OK {
		return appendString(dst, m.Hint)
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(m.Length/time.Millisecond))
	return binary.BigEndian.AppendUint64(dst, m.Epoch)
}

// Decode reads one message.
func (m *ViewLeaseReply) Decode(b []byte) error {
	r := newReader(b)
	*m = ViewLeaseReply{Code: r.code()}
	if m.Code == OK {
		m.Length, m.Epoch = time.Duration(r.uint32())*time.Millisecond, r.uint64()
	} else {
		m.Hint = r.string()
	}
	return r.end()
}

// ViewAwaitRequest asks one incarnation of a node to answer once its view of the directory has reached
// an epoch.
//
//	offset  size  content
//	0       1     format, 1
//	1       8     epoch
//	9       2+…   incarnation
//
// The answer is an [AwaitReply].
type ViewAwaitRequest struct {
	Epoch       uint64
	Incarnation string
}

// Append appends the message to dst.
func (m *ViewAwaitRequest) Append(dst []byte) []byte {
	return appendString(binary.BigEndian.AppendUint64(append(dst, format), m.Epoch), m.Incarnation)
}

// Decode reads one message.
func (m *ViewAwaitRequest) Decode(b []byte) error {
	r := newReader(b)
	m.Epoch, m.Incarnation = r.uint64(), r.string()
	return r.end()
}

// ViewSettleRequest asks the leader of the directory for a barrier: it must make sure that no node uses
// a view older than Epoch. The answer is a [SettleReply].
//
//	offset  size  content
//	0       1     format, 1
//	1       8     epoch
type ViewSettleRequest struct{ Epoch uint64 }

// Append appends the message to dst.
func (m *ViewSettleRequest) Append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(append(dst, format), m.Epoch)
}

// Decode reads one message.
func (m *ViewSettleRequest) Decode(b []byte) error {
	r := newReader(b)
	m.Epoch = r.uint64()
	return r.end()
}

package wire

import "encoding/binary"

// CopyRequest asks a node for its best copy of a shard that has stopped working.
//
//	offset  size  content
//	0       1     format, 1
//	1       4     group
type CopyRequest struct{ Group uint32 }

// Append appends the message to dst.
func (m *CopyRequest) Append(dst []byte) []byte {
	return binary.BigEndian.AppendUint32(append(dst, format), m.Group)
}

// Decode reads one message.
func (m *CopyRequest) Decode(b []byte) error {
	r := newReader(b)
	m.Group = r.uint32()
	return r.end()
}

// CopyReply describes the node's newest readable copy of the shard.
//
//	offset  size  content
//	0       1     format, 1
//	1       1     1: a replica on the node votes, or is about to start
//	2       1     1: that replica knows a leader
//	3       4     generation
//	7       8     term of the copy's last entry
//	15      8     index of the copy's last entry
//	23      8     number of subjects that are not erased
//	31      8     shard time, unix milliseconds
//	39      4     schema epoch
//	43      2+…   replica ID; empty: there is no copy
//	        2+…   why a folder can't be read, for the operator
type CopyReply struct {
	Votes, Led     bool
	Generation     uint32
	Term, Index    uint64
	Subjects, Time int64
	Schema         uint32
	Replica, Fault string
}

// Append appends the message to dst.
func (m *CopyReply) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(append(dst, format, bit(m.Votes), bit(m.Led)), m.Generation)
	for _, n := range [...]uint64{m.Term, m.Index, uint64(m.Subjects), uint64(m.Time)} {
		dst = binary.BigEndian.AppendUint64(dst, n)
	}
	return appendString(appendString(binary.BigEndian.AppendUint32(dst, m.Schema), m.Replica), m.Fault)
}

// Decode reads one message.
func (m *CopyReply) Decode(b []byte) error {
	r := newReader(b)
	*m = CopyReply{
		Votes:      r.flag(),
		Led:        r.flag(),
		Generation: r.uint32(),
		Term:       r.uint64(),
		Index:      r.uint64(),
		Subjects:   r.size(),
		Time:       r.size(),
		Schema:     r.uint32(),
		Replica:    r.string(),
		Fault:      r.string(),
	}
	return r.end()
}

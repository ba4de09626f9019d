package wire

import "encoding/binary"

// BackupRequest asks for a piece of an encrypted snapshot of a group. The request for offset 0 takes the
// snapshot, and goes to the group's leader. The other pieces must follow in order.
//
//	offset  size  content
//	0       1     format, 1
//	1       4     group
//	5       8     a random number that identifies the transfer
//	13      8     offset
type BackupRequest struct {
	Group    uint32
	Transfer uint64
	Offset   int64
}

// Append appends the message to dst.
func (m *BackupRequest) Append(dst []byte) []byte {
	be := binary.BigEndian
	return be.AppendUint64(be.AppendUint64(be.AppendUint32(append(dst, format), m.Group), m.Transfer), uint64(m.Offset))
}

// Decode reads one message.
func (m *BackupRequest) Decode(b []byte) error {
	r := newReader(b)
	*m = BackupRequest{Group: r.uint32(), Transfer: r.uint64(), Offset: r.size()}
	return r.end()
}

// MaxBackupPiece bounds [BackupReply.Data].
const MaxBackupPiece = 1 << 20

// BackupReply answers a [BackupRequest].
//
//	offset  size  content
//	0       1     format, 1
//	1       1     code
//	2       8     length of the whole snapshot
//	10      8     epoch of the node's view after it took the snapshot
//	18      4+…   the piece
type BackupReply struct {
	Code  Code
	Size  int64
	Epoch uint64
	Data  []byte
}

// Append appends the message to dst.
func (m *BackupReply) Append(dst []byte) []byte {
	be := binary.BigEndian
	dst = be.AppendUint64(be.AppendUint64(append(dst, format, byte(m.Code)), uint64(m.Size)), m.Epoch)
	return append(be.AppendUint32(dst, uint32(len(m.Data))), m.Data...)
}

// Decode reads one message.
func (m *BackupReply) Decode(b []byte) error {
	r := newReader(b)
	*m = BackupReply{Code: r.code(), Size: r.size(), Epoch: r.uint64()}
	m.Data = r.take(r.count(MaxBackupPiece, 1))
	return r.end()
}

package wire

import "encoding/binary"

// JoinRequest asks a member of the directory group to register a node and to
// add its directory replica to the group.
//
//	offset  size  content
//	0       1     format, 1
//	1       2+…   node
//	        2+…   incarnation
//	        2+…   address of the node, host:port
//	        2+…   zone
//	        2+…   ID of its directory replica
//	        2+…   virtual address of that replica
//	        2+…   address of the node's API server, may be empty
//	        8     boot number of its data folder; 0: it has none
//	        1     1: that replica is not new (its log was kept, or it was listed), else 0
type JoinRequest struct {
	Node, Incarnation, Address, Zone string
	Replica                          Identity
	API                              string
	Boot                             uint64
	Kept                             bool
}

func (m *JoinRequest) strings() [7]*string {
	return [...]*string{&m.Node, &m.Incarnation, &m.Address, &m.Zone, &m.Replica.ID, &m.Replica.Address, &m.API}
}

// Identity is the Raft server ID and virtual address of a replica.
type Identity struct{ ID, Address string }

// Append appends the message to dst.
func (m *JoinRequest) Append(dst []byte) []byte {
	dst = append(dst, format)
	for _, s := range m.strings() {
		dst = appendString(dst, *s)
	}
	return append(binary.BigEndian.AppendUint64(dst, m.Boot), bit(m.Kept))
}

// Decode reads one message.
func (m *JoinRequest) Decode(b []byte) error {
	r := newReader(b)
	for _, s := range m.strings() {
		*s = r.string()
	}
	m.Boot = r.uint64()
	m.Kept = r.flag()
	return r.end()
}

// JoinReply lists the voters of the directory group, so that the joining node and the voters can
// connect before the node has a view of its own.
//
//	offset  size  content
//	0       1     format, 1
//	1       1     code
//	2       1     reason for a refusal, if the joining node can act on it
//	3       8     boot number that is registered for the node
//	11      2+…   text for the operator
//	        4     generation of the directory group
//	        8     epoch of the view that the answer is taken from
//	        4     number of members, at most MaxMembers
//	        …     members, each: 2+… replica ID, 2+… its virtual address,
//	              2+… node, 2+… incarnation, 2+… address of the node
type JoinReply struct {
	Code       Code
	Reason     JoinReason
	Boot       uint64 // registered for the node
	Text       string // explains a refusal; otherwise empty
	Generation uint32
	Epoch      uint64 // epoch of the view that Members, or the refusal, are taken from
	Members    []Member
}

// JoinReason is a reason for refusing a join that the joining node can act on.
type JoinReason uint8

// The reasons.
const (
	NoReason    JoinReason = iota
	RolledBack             // the caller's boot number was used before
	ReplicaLeft            // the caller's directory replica has left the group
	NodeRemoved            // the caller was removed from the cluster
	joinReasons            // the number of reasons
)

// Member is one voter of the directory group, and the node that hosts it.
type Member struct {
	ID, Address                    string // the replica's Raft server ID and address
	Node, Incarnation, NodeAddress string
}

func (m *Member) parts() [5]*string {
	return [...]*string{&m.ID, &m.Address, &m.Node, &m.Incarnation, &m.NodeAddress}
}

// Append appends the message to dst.
func (m *JoinReply) Append(dst []byte) []byte {
	dst = append(dst, format, byte(m.Code), byte(m.Reason))
	dst = binary.BigEndian.AppendUint64(dst, m.Boot)
	dst = appendString(dst, m.Text)
	dst = binary.BigEndian.AppendUint32(dst, m.Generation)
	dst = binary.BigEndian.AppendUint64(dst, m.Epoch)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(m.Members)))
	for i := range m.Members {
		for _, s := range m.Members[i].parts() {
			dst = appendString(dst, *s)
		}
	}
	return dst
}

// Decode reads one message.
func (m *JoinReply) Decode(b []byte) error {
	r := newReader(b)
	m.Code, m.Reason, m.Boot = r.code(), JoinReason(r.byte()), r.uint64()
	r.require(m.Reason < joinReasons)
	m.Text, m.Generation, m.Epoch = r.string(), r.uint32(), r.uint64()
	m.Members = m.Members[:0]
	for range r.count(MaxMembers, 5*2) {
		var member Member
		for _, s := range member.parts() {
			*s = r.string()
		}
		m.Members = append(m.Members, member)
	}
	return r.end()
}

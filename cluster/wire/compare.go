package wire

import "encoding/binary"

// Start identifies one incarnation of a node, with a boot number that it has reached.
//
//	size  content
//	2+…   node
//	2+…   incarnation
//	8     boot number
type Start struct {
	Node        string `json:"node"`
	Incarnation string `json:"life"`
	Boot        uint64 `json:"boot"`
}

func (s *Start) append(dst []byte) []byte {
	return binary.BigEndian.AppendUint64(appendString(appendString(dst, s.Node), s.Incarnation), s.Boot)
}

func (r *reader) start() Start {
	return Start{Node: r.string(), Incarnation: r.string(), Boot: r.uint64()}
}

// Rollback reports that an incarnation of a node runs on an old copy of its data folder.
type Rollback struct {
	Start
	Witness string `json:"witness"` // the node that knows a later state of that folder
}

// String describes the rollback for the log.
func (r *Rollback) String() string {
	return r.Node + " runs on an old copy of its folder, and " + r.Witness + " has newer data"
}

// Comparison is the request and the reply of [Compare], with which two nodes detect a rolled-back data
// folder.
//
//	offset  size  content
//	0       1     format, 1
//	1       2+…   address of the sender's cluster port
//	…       8     epoch of the sender's directory
//	…       4     number of nodes in that directory, at most 64
//	…       …     the registered Start of each
//	…       1     1: the sender follows a leader of the directory, else 0
//	…       1     in a reply, 1: the sender's own folder is old, as this or an earlier comparison showed; else 0
//	…       2+…   witness of the rollback that has stopped the sender; empty: there is none
//	…       …     the Start of that rollback, if there is one
type Comparison struct {
	Address    string
	Epoch      uint64
	Registered []Start
	Serving    bool
	Old        bool
	Stopped    *Rollback
}

const maxRegistered = 64

// Append appends the message to dst.
func (m *Comparison) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(appendString(append(dst, format), m.Address), m.Epoch)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(m.Registered)))
	for i := range m.Registered {
		dst = m.Registered[i].append(dst)
	}
	dst = append(dst, bit(m.Serving), bit(m.Old))
	if m.Stopped == nil {
		return appendString(dst, "")
	}
	return m.Stopped.append(appendString(dst, m.Stopped.Witness))
}

// Decode reads one message.
func (m *Comparison) Decode(b []byte) error {
	r := newReader(b)
	*m = Comparison{Address: r.string(), Epoch: r.uint64()}
	for range r.count(maxRegistered, 2+2+8) {
		m.Registered = append(m.Registered, r.start())
	}
	m.Serving, m.Old = r.flag(), r.flag()
	if witness := r.string(); witness != "" {
		m.Stopped = &Rollback{Witness: witness, Start: r.start()}
	}
	return r.end()
}

// Of returns the registered start of a node. It is zero if the sender knows none.
func (m *Comparison) Of(node string) Start {
	for _, s := range m.Registered {
		if s.Node == node {
			return s
		}
	}
	return Start{}
}

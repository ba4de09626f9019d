package wire

import (
	"encoding/binary"
	"math"
	"slices"

	"cloakroom"
)

// Question asks whether a replica is still in the caller's Raft term.
type Question struct {
	Group   uint32
	Replica []byte // ID of the replica asked; aliases the message
	Term    uint64
}

// A confirm request is a list of questions to the replicas of one node. It has
// no struct: [BeginConfirm], [AppendQuestion] and [EndConfirm] write it, and
// [OpenConfirm] reads it, without an allocation per question.
//
//	offset  size  content
//	0       1     format, 1
//	1       4     number of questions, at most MaxQuestions
//	5       …     questions: 4 group, 2+… replica ID, 8 term
const questionBytes = 4 + 2 + 8 // minimum size of an encoded Question

// MaxQuestions bounds the questions of one request. It allows two per group, because a node may briefly
// hold both an old and a new replica of a group.
const MaxQuestions = 2 * MaxGroups

// BeginConfirm appends the header of a confirm request to dst.
func BeginConfirm(dst []byte) []byte { return append(dst, format, 0, 0, 0, 0) }

// AppendQuestion appends one question to a request begun with [BeginConfirm].
func AppendQuestion(dst []byte, group uint32, replica string, term uint64) []byte {
	dst = binary.BigEndian.AppendUint32(dst, group)
	dst = appendString(dst, replica)
	return binary.BigEndian.AppendUint64(dst, term)
}

// EndConfirm writes the number of questions into the header, with which request must start.
func EndConfirm(request []byte, questions int) {
	binary.BigEndian.PutUint32(request[1:], uint32(questions))
}

// Questions iterates over the questions of a confirm request. It aliases the request.
type Questions struct {
	rest reader
	left int
}

// OpenConfirm validates a whole confirm request, and returns an iterator over its questions.
func OpenConfirm(b []byte) (Questions, error) {
	r := newReader(b)
	n := r.count(MaxQuestions, questionBytes)
	q := Questions{rest: r, left: n}
	for range n {
		r.question()
	}
	if err := r.end(); err != nil {
		return Questions{}, err
	}
	return q, nil
}

func (r *reader) question() Question {
	return Question{Group: r.uint32(), Replica: r.raw(), Term: r.uint64()}
}

// Len returns how many questions are left.
func (q *Questions) Len() int { return q.left }

// Next returns the next question, and false at the end.
func (q *Questions) Next() (Question, bool) {
	if q.left == 0 {
		return Question{}, false
	}
	q.left--
	return q.rest.question(), true
}

// ConfirmReply answers a confirm request.
//
//	offset  size  content
//	0       1     format, 1
//	1       8     wall clock of the node, unix milliseconds
//	9       8     free record memory of the node, bytes
//	17      8     limit of its record memory, bytes; the highest bit means that
//	              its disk is nearly full
//	25      4     number of answers, at most MaxQuestions
//	29      1 ×   answers: 1 yes, 0 no
//	…       4     number of groups that the node leads, at most MaxGroups
//	        4 ×   groups, strictly ascending
//
// The groups are listed only if the request had no questions. Confirm rounds run for every read, but the
// list of leaders is needed only once a second.
type ConfirmReply struct {
	Yes         []bool   // one for each question
	Now         int64    // unix milliseconds
	Free, Limit int64    // bytes, not negative
	Leads       []uint32 // IDs of groups
	DiskFull    bool     // the disk is nearly full
}

// Append appends the message to dst.
func (m *ConfirmReply) Append(dst []byte) []byte {
	dst = slices.Grow(dst, 33+len(m.Yes)+4*len(m.Leads))
	dst = append(dst, format)
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.Now))
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.Free))
	dst = binary.BigEndian.AppendUint64(dst, uint64(m.Limit)|uint64(bit(m.DiskFull))<<63)
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(m.Yes)))
	for _, yes := range m.Yes {
		b := byte(0)
		if yes {
			b = 1
		}
		dst = append(dst, b)
	}
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(m.Leads)))
	for _, g := range m.Leads {
		dst = binary.BigEndian.AppendUint32(dst, g)
	}
	return dst
}

// Decode reads one message and reuses Yes and Leads.
func (m *ConfirmReply) Decode(b []byte) error {
	r := newReader(b)
	m.Now, m.Free = int64(r.uint64()), r.size()
	limit := r.uint64()
	m.Limit, m.DiskFull = int64(limit&math.MaxInt64), limit>>63 == 1
	n := r.count(MaxQuestions, 1)
	m.Yes = slices.Grow(m.Yes[:0], n)[:n]
	for i, b := range r.take(n) {
		if b > 1 {
			return cloakroom.ErrMalformed
		}
		m.Yes[i] = b == 1
	}
	n = r.count(MaxGroups, 4)
	m.Leads = slices.Grow(m.Leads[:0], n)[:n]
	for i := range m.Leads {
		m.Leads[i] = r.uint32()
		r.require(i == 0 || m.Leads[i-1] < m.Leads[i])
	}
	return r.end()
}

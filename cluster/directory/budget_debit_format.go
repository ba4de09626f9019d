package directory

import (
	"encoding/binary"
	"encoding/json"
	"slices"

	"cloakroom"
)

// debitFormat is the encoding of a debit with [Debit.Binary]. JSON would scan each person
// five times on the way from a node to the state. Numbers are big-endian:
//
//	offset  bytes  what
//	0       1      format, 2
//	1       4      s, the number of people in Spent
//	5       4      w, the number of people in Want
//	9       8 s    Spent
//	…       8 w    Want
//	…       …      the debit without them, as canonical JSON
const debitFormat = 2

// appendBinary appends the debit in debitFormat, without the first byte.
func (c Debit) appendBinary(dst []byte) ([]byte, error) {
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(c.Spent)))
	dst = binary.BigEndian.AppendUint32(dst, uint32(len(c.Want)))
	dst = c.Want.appendBinary(c.Spent.appendBinary(dst))
	c.Spent, c.Want = nil, nil
	rest, err := json.Marshal(c)
	return append(dst, rest...), err
}

// splitDebit splits the output of appendBinary into the two lists of people and the JSON rest.
func splitDebit(data []byte) (spent, want, rest []byte, ok bool) {
	if len(data) < 8 {
		return nil, nil, nil, false
	}
	s, w := 8*int64(binary.BigEndian.Uint32(data)), 8*int64(binary.BigEndian.Uint32(data[4:]))
	if data = data[8:]; s+w > int64(len(data)) {
		return nil, nil, nil, false
	}
	return data[:s], data[s : s+w], data[s+w:], true
}

func decodeDebit(data []byte) (*Debit, error) {
	c := &Debit{Binary: true}
	spent, want, rest, ok := splitDebit(data)
	if !ok || json.Unmarshal(rest, c) != nil {
		return nil, cloakroom.ErrMalformed
	}
	c.Spent, c.Want = personsOf(spent), personsOf(want)
	return c, nil
}

func (p Persons) appendBinary(dst []byte) []byte {
	dst = slices.Grow(dst, 8*len(p))
	for _, person := range p {
		dst = binary.BigEndian.AppendUint64(dst, person)
	}
	return dst
}

func personsOf(data []byte) Persons {
	if len(data) == 0 {
		return nil
	}
	p := make(Persons, len(data)/8)
	for i := range p {
		p[i] = binary.BigEndian.Uint64(data[8*i:])
	}
	return p
}

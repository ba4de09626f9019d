package wire

import "encoding/binary"

// Addresses holds the sender's address, and the last addresses that it knows of other nodes. It
// is the request of [OfferKeys], and both request and reply of [ExchangeAddresses].
//
//	offset  size  content
//	0       1     format, 1
//	1       2+…   address of the sender's cluster port
//	…       4     number of other addresses, at most MaxPeers
//	…       2+…   each of them
type Addresses struct {
	Own    string
	Others []string
}

// Append appends the message to dst.
func (m *Addresses) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint32(appendString(append(dst, format), m.Own), uint32(len(m.Others)))
	for _, addr := range m.Others {
		dst = appendString(dst, addr)
	}
	return dst
}

// Decode reads one message.
func (m *Addresses) Decode(b []byte) error {
	r := newReader(b)
	*m = Addresses{Own: r.string()}
	for range r.count(MaxPeers, 2) {
		m.Others = append(m.Others, r.string())
	}
	return r.end()
}

package directory

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"

	"cloakroom"
)

// loginBytes is the size of a link in a snapshot. docs/reference/storage-format.md#the-directory has the table of its bytes.
const loginBytes = 42

// sortLogins sorts links by their keys, and calls yield often.
func sortLogins(list []Login, yield func()) {
	const yieldEvery = 1 << 14
	compared := 0
	slices.SortFunc(list, func(a, b Login) int {
		compared++
		if compared%yieldEvery == 0 {
			yield()
		}
		return bytes.Compare(a.Key[:], b.Key[:])
	})
}

// writeLogins writes the number of links, and then the sorted links.
func writeLogins(w io.Writer, list []Login) (written int64, _ error) {
	buf := binary.BigEndian.AppendUint32(nil, uint32(len(list)))
	for some := range slices.Chunk(list, MaxLogins) {
		for _, l := range some {
			buf = append(buf, l.Key[:]...)
			buf = append(buf, l.Person[:]...)
			buf = binary.BigEndian.AppendUint64(buf, l.Issuer)
			buf = binary.BigEndian.AppendUint16(buf, uint16(l.Domain))
		}
		n, err := w.Write(buf)
		written += int64(n)
		if err != nil {
			return written, err
		}
		buf = buf[:0]
	}
	return written, nil
}

// readLogins reads the output of writeLogins, which has at least one link.
func readLogins(r *bufio.Reader) (*loginTable, error) {
	var count uint32
	if err := binary.Read(r, binary.BigEndian, &count); err != nil || count == 0 {
		return nil, fmt.Errorf("logins: %w", cloakroom.ErrMalformed)
	}
	t := &loginTable{}
	var last ID
	var b [loginBytes]byte
	for i := range int(count) {
		if _, err := io.ReadFull(r, b[:]); err != nil {
			return nil, fmt.Errorf("logins: cut short: %w", cloakroom.ErrMalformed)
		}
		l := Login{
			Key:    ID(b[:16]),
			Person: ID(b[16:32]),
			Issuer: binary.BigEndian.Uint64(b[32:]),
			Domain: cloakroom.Domain(binary.BigEndian.Uint16(b[40:])),
		}
		t.put(l)
		ascends := bytes.Compare(last[:], l.Key[:]) < 0
		if !ascends || l.Person == (ID{}) || len(t.rows) != i+1 {
			return nil, fmt.Errorf("logins: link %d is out of order, empty, or replaces another: %w", i, cloakroom.ErrMalformed)
		}
		last = l.Key
	}
	return t, nil
}

// Package tlsrecord chooses the length of each write to a TLS connection, so that
// crypto/tls leaves no plaintext on the heap. [Reader] does the same for reads.
//
// crypto/tls seals a TLS 1.3 record in place. It takes a buffer from a pool that
// all connections of the process share and appends the plaintext, a byte for the
// content type and 16 for the tag. If the buffer runs out within those 17 bytes,
// it is abandoned for a larger one, with the plaintext still in it.
//
// The sizes of the buffers are predictable if all writers use this package. Most
// are a size class of the allocator. The replacement of an abandoned buffer ends
// with its record, 1 to 16 bytes further on. A TLS 1.2 record that is too long
// for its buffer makes one of exactly its own length. Therefore:
//
//   - a write with values has a length of which no buffer can end too early
//     ([Safe], [More]);
//   - all other writes of the process go through [Write] or [WriteOld], which
//     make no buffer that ends elsewhere than expected;
//   - the messages of handshakes have lengths that nobody chooses. Each can
//     move an end by 16 bytes at most, once for its length, and there is room
//     for two of them above every class.
//
// All of them need DynamicRecordSizingDisabled in the TLS configuration, or
// crypto/tls chooses by itself.
//
// Everything here is safe for concurrent use.
package tlsrecord

import (
	"io"
	"sync"
)

const (
	header = 5      // of a record (RFC 8446, 5.1)
	growth = 1 + 16 // content type and tag

	// MaxPlaintext is how many bytes one record takes.
	MaxPlaintext = 16 << 10

	// drift is how far behind a size class a buffer may end.
	drift = 46

	// free is the length up to which a write without values needs no care:
	// what it leaves behind is too short a buffer for any safe length.
	free = 512 - header - growth
	// freeOld is the same for TLS 1.2, whose records grow by 57 at most.
	freeOld = 512 - 57
)

// lengths is what is known of every length of a write.
type lengths struct {
	classes []int                    // size classes of the allocator up to a full record
	next    [MaxPlaintext + 1]uint16 // the safe length from here on
}

// known asks the allocator, once, by appending.
var known = sync.OnceValue(func() *lengths {
	l := new(lengths)
	zeros := make([]byte, header+MaxPlaintext)
	for n := 1; n <= len(zeros); {
		class := cap(append([]byte(nil), zeros[:n]...))
		l.classes = append(l.classes, class)
		n = class + 1
	}
	l.next[MaxPlaintext] = MaxPlaintext // its buffer serves what follows, too
	for n := MaxPlaintext - 1; n >= 0; n-- {
		l.next[n] = l.next[n+1]
		if l.safe(n) {
			l.next[n] = uint16(n)
		}
	}
	return l
})

// safe says whether no buffer ends between n bytes of plaintext and their tag.
func (l *lengths) safe(n int) bool {
	from, to := header+n, header+n+growth
	for _, class := range l.classes {
		if class < to && class+drift >= from {
			return false
		}
	}
	return true
}

// Safe says whether a write of n bytes leaves none of them behind.
func Safe(n int) bool { return n >= MaxPlaintext || int(known().next[n]) == n }

// More returns how many bytes a write of n bytes needs more to be safe: none,
// or least at least.
func More(n, least int) int {
	switch {
	case Safe(n):
		return 0
	case n+least >= MaxPlaintext:
		return least
	}
	return int(known().next[n+least]) - n
}

// Write writes b, which holds no values, to a connection of TLS 1.3: in two
// records where one would leave a buffer that ends where none is expected.
func Write(tls io.Writer, b []byte) (int, error) { return write(tls, b, cut) }

// WriteOld writes b to a connection of TLS 1.2. Values may be in it: there
// crypto/tls seals from b into its buffer, and never has plaintext in that.
func WriteOld(tls io.Writer, b []byte) (int, error) { return write(tls, b, cutOld) }

func write(tls io.Writer, b []byte, cut func(int) int) (written int, err error) {
	for {
		n, err := tls.Write(b[written : written+cut(len(b)-written)])
		written += n
		if err != nil || written == len(b) {
			return written, err
		}
	}
}

// cut returns how many of n bytes are written next.
func cut(n int) int {
	if n <= free || Safe(n) {
		return n
	}
	for n--; n > free && !Safe(n); n-- {
	}
	return n
}

// cutOld leaves buffers that end 0 to 37 bytes behind a class, whatever the
// cipher suite. A full record would leave one that is a byte too short for a
// full record of TLS 1.3, with ChaCha20.
func cutOld(n int) int {
	const least = header + 16 // that a record grows by
	if n <= freeOld {
		return n
	}
	best := freeOld
	for _, class := range known().classes {
		if class-least <= n && class < MaxPlaintext {
			best = max(best, class-least)
		}
	}
	return best
}

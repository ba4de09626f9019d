package wire

import (
	"encoding/binary"

	"cloakroom"
)

// reader consumes a message from the front. After it runs out of bytes or finds an invalid value, it is
// marked bad and returns only zeros, so a decoder needs to check for errors only once, at the end.
type reader struct {
	rest []byte
	bad  bool
}

// newReader returns a reader for a message, and checks its format byte.
func newReader(b []byte) reader {
	r := reader{rest: b}
	r.require(r.byte() == format)
	return r
}

// require marks the reader bad if rule is false.
func (r *reader) require(rule bool) {
	if !rule {
		r.bad, r.rest = true, nil
	}
}

// end returns ErrMalformed if the reader is bad or has bytes left.
func (r *reader) end() error {
	if r.bad || len(r.rest) != 0 {
		return cloakroom.ErrMalformed
	}
	return nil
}

// zeros is what a bad reader returns for fields of fixed size. It is never modified.
var zeros [16]byte

// take returns the next n bytes. A bad reader returns at most 16 zeros.
func (r *reader) take(n int) []byte {
	if uint(n) > uint(len(r.rest)) || r.bad {
		r.bad, r.rest = true, nil
		return zeros[:min(uint(n), uint(len(zeros)))]
	}
	part := r.rest[:n:n]
	r.rest = r.rest[n:]
	return part
}

func (r *reader) byte() byte     { return r.take(1)[0] }
func (r *reader) uint16() uint16 { return binary.BigEndian.Uint16(r.take(2)) }
func (r *reader) uint32() uint32 { return binary.BigEndian.Uint32(r.take(4)) }
func (r *reader) uint64() uint64 { return binary.BigEndian.Uint64(r.take(8)) }

// size reads an 8-byte number, which must fit an int64.
func (r *reader) size() int64 {
	n := int64(r.uint64())
	r.require(n >= 0)
	return max(n, 0)
}

func (r *reader) code() Code {
	c := Code(r.byte())
	r.require(c.valid())
	return c
}

// count reads the 4-byte length of a list whose items take at least size bytes each. The length must be at
// most limit, and that many items must fit the remaining bytes.
func (r *reader) count(limit, size int) int {
	n := r.uint32()
	r.require(uint64(n) <= uint64(limit) && uint64(n)*uint64(size) <= uint64(len(r.rest)))
	if r.bad {
		return 0
	}
	return int(n)
}

// raw reads a string and returns its bytes, which alias the message.
func (r *reader) raw() []byte {
	n := int(r.uint16())
	r.require(n <= MaxStringBytes)
	return r.take(n)
}

// string reads a string. An empty one costs no allocation.
func (r *reader) string() string {
	b := r.raw()
	if r.bad {
		return ""
	}
	return string(b)
}

// appendString appends s, or its first MaxStringBytes.
func appendString[S string | []byte](dst []byte, s S) []byte {
	s = s[:min(len(s), MaxStringBytes)]
	dst = binary.BigEndian.AppendUint16(dst, uint16(len(s)))
	return append(dst, s...)
}

package securemem

import "unsafe"

// span is a range of guarded memory. It is not a slice because fmt, given a wrong verb, follows
// pointers in unexported fields and prints the bytes of any slice that it finds. For a span it
// prints only the address and length.
type span struct {
	at unsafe.Pointer
	n  int
}

// spanOf returns the span that covers b.
func spanOf(b []byte) span { return span{at: unsafe.Pointer(unsafe.SliceData(b)), n: len(b)} }

// bytes is the whole span.
func (s span) bytes() []byte { return unsafe.Slice((*byte)(s.at), s.n) }

// addr is the address of the first byte.
func (s span) addr() uintptr { return uintptr(s.at) }

// has reports whether p points into the span.
func (s span) has(p unsafe.Pointer) bool { return uintptr(p)-s.addr() < uintptr(s.n) }

// overlap reports whether a starts inside b, or b inside a.
func overlap(a, b []byte) bool {
	distance := uintptr(unsafe.Pointer(unsafe.SliceData(a))) - uintptr(unsafe.Pointer(unsafe.SliceData(b)))
	return distance < uintptr(len(b)) || -distance < uintptr(len(a))
}

// shifted reports whether a and b overlap but start at different addresses.
func shifted(a, b []byte) bool { return overlap(a, b) && unsafe.SliceData(a) != unsafe.SliceData(b) }

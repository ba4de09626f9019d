package securemem

import "unsafe"

// ViewString returns the bytes of s without a copy. The caller must not change them, because the compiler
// assumes that strings are constant. The function is here so that no other package imports unsafe.
func ViewString(s string) []byte {
	return unsafe.Slice(unsafe.StringData(s), len(s))
}

// ViewBytes returns b as a string without a copy. The string must not be used after b has changed.
func ViewBytes(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// OwnString returns the bytes of s so that the caller can overwrite them. s must have been made from
// bytes at run time, and must not be used afterwards. OwnString returns nil for a string of one byte,
// which Go keeps in a read-only table.
func OwnString(s string) []byte {
	if len(s) < 2 {
		return nil
	}
	return ViewString(s)
}

// ViewBlocks views ids or record tokens as bytes without a copy, for [Block.EncryptAll].
func ViewBlocks[T ~[16]byte](blocks []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(blocks))), 16*len(blocks))
}

package securemem

import "unsafe"

// ViewString views s as bytes without a copy. Nobody may change them: the
// compiler takes a string for constant. It stands here so that unsafe stands
// in this room only.
func ViewString(s string) []byte {
	return unsafe.Slice(unsafe.StringData(s), len(s))
}

// ViewBytes views b as a string without a copy. Nobody may use the string once b has changed.
func ViewBytes(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// OwnString returns the bytes of s so that the caller can overwrite them. s must have
// been made from bytes at run time, and nobody may rely on its text afterwards. It
// returns nil for a string of one byte, which Go keeps in a read-only table.
func OwnString(s string) []byte {
	if len(s) < 2 {
		return nil
	}
	return ViewString(s)
}

// ViewBlocks views ids or tokens as bytes without a copy, for [Block.EncryptAll].
func ViewBlocks[T ~[16]byte](blocks []T) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(blocks))), 16*len(blocks))
}

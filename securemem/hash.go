package securemem

import (
	"crypto/sha256"
	"crypto/sha512"
	"hash"
	"sync"
)

// SHA256 returns the SHA-256 of the concatenated parts. Use it for every token, share, key or value: unlike
// sha256.Sum256, it leaves no copy of its input, whether or not the compiler inlines the library.
func SHA256(parts ...[]byte) (sum [sha256.Size]byte) {
	hashInto(sum[:], &sha256States, parts)
	return sum
}

// SHA512 is [SHA256] for SHA-512. If the sum is secret, call it inside [Do].
func SHA512(parts ...[]byte) (sum [sha512.Size]byte) {
	hashInto(sum[:], &sha512States, parts)
	return sum
}

// hashState passes all input and output through buf. An argument of an interface's method escapes, so the
// compiler would otherwise move the caller's secret to the heap.
type hashState struct {
	hash.Hash
	buf [4 * sha512.BlockSize]byte
}

// The states are reused, because allocating inside [Do] is slow.
var (
	sha256States = sync.Pool{New: func() any { return &hashState{Hash: sha256.New()} }} // wiped: by hashInto
	sha512States = sync.Pool{New: func() any { return &hashState{Hash: sha512.New()} }} // wiped: by hashInto
)

// hashInto writes the hash of the concatenated parts to sum, and leaves nothing of them in the pooled [hashState].
func hashInto(sum []byte, states *sync.Pool, parts [][]byte) {
	h := states.Get().(*hashState)
	defer states.Put(h)
	Do(func() {
		filled := 0
		for _, part := range parts {
			for len(part) > 0 {
				n := copy(h.buf[filled:], part)
				part = part[n:]
				filled = (filled + n) % len(h.buf)
				if filled == 0 {
					h.Write(h.buf[:])
				}
			}
		}
		h.Write(h.buf[:filled])
		copy(sum, h.Sum(h.buf[:0]))
		// The hash has kept the last incomplete block, and Reset does not clear it.
		clear(h.buf[:])
		h.Reset()
		h.Write(h.buf[:h.BlockSize()-1])
		h.Reset()
	})
}

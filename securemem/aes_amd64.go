//go:build !purego && !stdaes

package securemem

import (
	"crypto/aes"
	"crypto/fips140"
	"errors"
	"unsafe"

	"golang.org/x/sys/cpu"
)

// haveOwnAES reports whether this package's assembly may run. In FIPS mode, all AES has
// to come from Go's validated module.
func haveOwnAES() bool {
	return cpu.X86.HasAES && cpu.X86.HasPCLMULQDQ && cpu.X86.HasAVX && !fips140.Enabled()
}

// Values of these types exist only in the key region. The assembly needs enc at the start of gcmKeys.
type (
	roundKeys [15][aes.BlockSize]byte
	blockKeys struct{ enc, dec roundKeys }
	gcmKeys   struct {
		enc roundKeys
		//lint:ignore U1000 the assembly reads it
		powers [2*maxShort/aes.BlockSize + 1][aes.BlockSize]byte // powers of the hash key, one for each hashed block
	}
)

// allocKeys returns a zeroed T in the key region, and the function that wipes and frees it.
func allocKeys[T blockKeys | gcmKeys](heap *keyHeap) (keys *T, free func(), err error) {
	mem, err := heap.alloc(int(unsafe.Sizeof(*keys)))
	if err != nil {
		return nil, nil, err
	}
	return (*T)(unsafe.Pointer(&mem[0])), func() { heap.free(mem) }, nil
}

// fastestBlock returns the assembly cipher if it may run, and otherwise the standard library's. The
// assembly handles eight blocks at a time, and the library one. bench/README.md has the figures.
func (m *Memory) fastestBlock(key *[KeyBytes]byte) (*Block, error) {
	if !haveOwnAES() {
		return m.libraryBlock(key)
	}
	k, free, err := allocKeys[blockKeys](m.keys)
	if err != nil {
		return nil, err
	}
	expandKey(&k.enc, key)
	invertKeys(&k.dec, &k.enc)
	return &Block{
		encrypt: func(dst, src []byte) { encryptBlocks(&k.enc, unsafe.SliceData(dst), unsafe.SliceData(src), len(src)) },
		decrypt: func(dst, src []byte) { decryptBlocks(&k.dec, unsafe.SliceData(dst), unsafe.SliceData(src), len(src)) },
		free:    free,
	}, nil
}

var errTag = errors.New("cipher: message authentication failed") // the same text as in the standard library

// fastestAEAD returns a cipher that uses the assembly for short messages, if the assembly may run.
// All other calls go to the standard library, including misuse, on which it panics.
func (m *Memory) fastestAEAD(key *[KeyBytes]byte) (*AEAD, error) {
	library, err := m.libraryAEAD(key)
	if err != nil || !haveOwnAES() {
		return library, err
	}
	k, free, err := allocKeys[gcmKeys](m.keys)
	if err != nil {
		library.Destroy()
		return nil, err
	}
	expandKey(&k.enc, key)
	hashPowers(k)
	seal := func(dst, nonce, text, ad []byte) []byte {
		n := len(text)
		end := len(dst) + n + TagBytes
		if !isShort(nonce, n, ad) || end > cap(dst) || shifted(dst[len(dst):end], text) || overlap(dst[len(dst):end], ad) {
			return library.seal(dst, nonce, text, ad)
		}
		sealShort(k, &dst[:end][len(dst)], &nonce[0], &text[0], n, &ad[0], len(ad))
		return dst[:end]
	}
	open := func(dst, nonce, sealed, ad []byte) ([]byte, error) {
		n := len(sealed) - TagBytes
		end := len(dst) + n
		if !isShort(nonce, n, ad) || end > cap(dst) || shifted(dst[len(dst):end], sealed) || overlap(dst[len(dst):end], ad) {
			return library.open(dst, nonce, sealed, ad)
		}
		if !openShort(k, &dst[:end][len(dst)], &nonce[0], &sealed[0], n, &ad[0], len(ad)) {
			clear(dst[len(dst):end]) // nothing was written, but the library leaves zeros
			return nil, errTag
		}
		return dst[:end], nil
	}
	return &AEAD{seal: seal, open: open, free: func() { free(); library.Destroy() }}, nil
}

// isShort reports whether the assembly can handle a message with n bytes of text.
func isShort(nonce []byte, n int, ad []byte) bool {
	return len(nonce) == NonceBytes &&
		n >= aes.BlockSize && n <= maxShort && n%aes.BlockSize == 0 &&
		len(ad) >= aes.BlockSize && len(ad) <= maxShort
}

//go:noescape
func expandKey(enc *roundKeys, key *[KeyBytes]byte)

// invertKeys makes the keys of the equivalent inverse cipher (FIPS 197, section 5.3.5).
//
//go:noescape
func invertKeys(dec, enc *roundKeys)

//go:noescape
func encryptBlocks(enc *roundKeys, dst, src *byte, n int)

//go:noescape
func decryptBlocks(dec *roundKeys, dst, src *byte, n int)

// hashPowers computes k.powers from k.enc.
//
//go:noescape
func hashPowers(k *gcmKeys)

// sealShort writes n bytes of ciphertext and the tag to dst.
//
//go:noescape
func sealShort(k *gcmKeys, dst, nonce, src *byte, n int, ad *byte, adLen int)

// openShort reads n bytes of ciphertext and the tag. It writes to dst only if the tag is right.
//
//go:noescape
func openShort(k *gcmKeys, dst, nonce, src *byte, n int, ad *byte, adLen int) (ok bool)

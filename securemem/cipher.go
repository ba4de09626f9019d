package securemem

import (
	"crypto/aes"
	"crypto/cipher"
	"fmt"
)

const (
	// KeyBytes is the length of an AES-256 key.
	KeyBytes = 32
	// NonceBytes is the length of an AES-GCM nonce.
	NonceBytes = 12
	// TagBytes is what sealing adds.
	TagBytes = 16

	// maxShort is the most text, and the most additional data, that our own GCM takes.
	maxShort = 64
)

var errKeyLength = fmt.Errorf("key must have %d bytes", KeyBytes)

// AEAD is AES-256-GCM, or XChaCha20-Poly1305 if [Memory.NewXAEAD] made it, whose
// key lies in the key region only. Seal and Open are safe for concurrent use and do not allocate when dst has room; what
// is passed to them escapes, so keep nonces and scratch out of the stack of a
// hot loop. It prints as "[secret]".
type AEAD struct {
	concealed
	// Functions over the state. They are not an interface because fmt,
	// given a wrong verb and a holder of a private AEAD, follows one of those
	// and prints the round keys; of a func it prints the address.
	seal func(dst, nonce, plaintext, ad []byte) []byte
	open func(dst, nonce, sealed, ad []byte) ([]byte, error)
	free func()
}

// NewAEAD expands key (32 bytes) inside [Do], moves the state into the key
// region and wipes what was built on the heap. The caller wipes key, and calls
// runtime.GC twice when done with a load of keys.
func (m *Memory) NewAEAD(key []byte) (a *AEAD, err error) {
	if len(key) != KeyBytes {
		return nil, fmt.Errorf("new aead: %w", errKeyLength)
	}
	Do(func() { a, err = m.fastestAEAD((*[KeyBytes]byte)(key)) })
	if err != nil {
		return nil, fmt.Errorf("new aead: %w", err)
	}
	return a, nil
}

// libraryAEAD is the standard library's cipher, moved into the key region.
func (m *Memory) libraryAEAD(key *[KeyBytes]byte) (*AEAD, error) {
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	// NewGCM copies the block: two heap objects with one key schedule.
	defer wipeState(block)
	if err := pointerFreeState(block); err != nil {
		return nil, err
	}
	gcm, err := cipher.NewGCM(block)
	if err != nil {
		return nil, err // GODEBUG=fips140=only refuses GCM with a caller's nonce
	}
	defer wipeState(gcm)
	return m.moveAEAD(gcm)
}

// moveAEAD moves the state behind original into the key region.
func (m *Memory) moveAEAD(original cipher.AEAD) (*AEAD, error) {
	moved, mem, err := relocate(m.keys, original)
	if err != nil {
		return nil, err
	}
	state := moved.(cipher.AEAD)
	return &AEAD{seal: state.Seal, open: state.Open, free: func() { m.keys.give(mem) }}, nil
}

// Seal appends the ciphertext and tag of plaintext to dst. nonce has 12 bytes
// (XChaCha20: 24) and is never used twice under one key. It panics on another nonce length.
func (a *AEAD) Seal(dst, nonce, plaintext, ad []byte) []byte {
	return a.seal(dst, nonce, plaintext, ad)
}

// Open appends the plaintext of sealed to dst. It fails on anything that was
// not sealed like this; then what it wrote into dst's spare room is wiped. dst
// may be sealed[:0]. It panics on another nonce length.
func (a *AEAD) Open(dst, nonce, sealed, ad []byte) ([]byte, error) {
	return a.open(dst, nonce, sealed, ad)
}

// Destroy wipes the state. The caller makes sure that nobody uses it any more:
// a later use panics. A second call does nothing.
func (a *AEAD) Destroy() {
	if a.open == nil {
		return
	}
	a.seal, a.open = nil, nil // a wiped state would go on sealing, under a key of zeros
	a.free()
}

// Block is AES-256 on single blocks whose key schedule lies in the key region
// only. It is safe for concurrent use and prints as "[secret]".
type Block struct {
	concealed
	encrypt, decrypt func(dst, src []byte) // of whole blocks; functions, as in AEAD
	free             func()
}

// NewBlock expands key (32 bytes) like [Memory.NewAEAD].
func (m *Memory) NewBlock(key []byte) (b *Block, err error) {
	if len(key) != KeyBytes {
		return nil, fmt.Errorf("new block cipher: %w", errKeyLength)
	}
	Do(func() { b, err = m.fastestBlock((*[KeyBytes]byte)(key)) })
	if err != nil {
		return nil, fmt.Errorf("new block cipher: %w", err)
	}
	return b, nil
}

// libraryBlock is the standard library's cipher, moved into the key region.
func (m *Memory) libraryBlock(key *[KeyBytes]byte) (*Block, error) {
	block, err := aes.NewCipher(key[:])
	if err != nil {
		return nil, err
	}
	defer wipeState(block)
	moved, mem, err := relocate(m.keys, block)
	if err != nil {
		return nil, err
	}
	state := moved.(cipher.Block)
	return &Block{encrypt: oneByOne(state.Encrypt), decrypt: oneByOne(state.Decrypt), free: func() { m.keys.give(mem) }}, nil
}

func oneByOne(crypt func(dst, src []byte)) func(dst, src []byte) {
	return func(dst, src []byte) {
		for i := 0; i < len(src); i += aes.BlockSize {
			crypt(dst[i:i+aes.BlockSize], src[i:i+aes.BlockSize])
		}
	}
}

// Encrypt encrypts one block of 16 bytes; dst and src may be the same.
func (b *Block) Encrypt(dst, src []byte) { b.EncryptAll(firstBlock(dst), firstBlock(src)) }

// Decrypt decrypts one block of 16 bytes; dst and src may be the same.
func (b *Block) Decrypt(dst, src []byte) { b.DecryptAll(firstBlock(dst), firstBlock(src)) }

// firstBlock panics if b is shorter than a block, whatever its capacity.
func firstBlock(b []byte) []byte { return (*[aes.BlockSize]byte)(b)[:] }

// EncryptAll encrypts src block by block (ECB: each block on its own, which is
// right for ids that are random and distinct and for nothing else). Both have
// the same length, a multiple of 16, and may be the same. [ViewBlocks] turns a
// slice of ids into such bytes.
func (b *Block) EncryptAll(dst, src []byte) {
	checkBlocks(dst, src)
	b.encrypt(dst, src)
}

// DecryptAll reverses [Block.EncryptAll].
func (b *Block) DecryptAll(dst, src []byte) {
	checkBlocks(dst, src)
	b.decrypt(dst, src)
}

func checkBlocks(dst, src []byte) {
	if len(dst) != len(src) || len(src)%aes.BlockSize != 0 || shifted(dst, src) {
		panic("securemem: want whole blocks, equal lengths, and buffers that are the same or apart")
	}
}

// Destroy wipes the state. The caller makes sure that nobody uses it any more:
// a later use panics. A second call does nothing.
func (b *Block) Destroy() {
	if b.encrypt == nil {
		return
	}
	b.encrypt, b.decrypt = nil, nil
	b.free()
}

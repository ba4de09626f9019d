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
	// TagBytes is the length of the authentication tag that Seal appends.
	TagBytes = 16
)

var errKeyLength = fmt.Errorf("key must have %d bytes", KeyBytes)

// AEAD is AES-256-GCM, or XChaCha20-Poly1305 if it comes from [Memory.NewXAEAD]. Its key exists only
// in the key region, and it prints as "[secret]".
//
// Seal and Open are safe for concurrent use, and do not allocate if dst has enough capacity. Their
// arguments escape to the heap, so a hot loop should not pass local arrays as nonces or buffers. A call
// outside [Do] enters it, because a cipher leaves round keys in registers. So put Do around a loop.
type AEAD struct {
	concealed
	// The cipher state is hidden in closures, not behind an interface. Given a wrong verb and a struct with
	// an unexported AEAD, fmt would follow an interface and print the round keys. For a func it prints
	// only the address.
	seal func(dst, nonce, plaintext, ad []byte) []byte
	open func(dst, nonce, encrypted, ad []byte) ([]byte, error)
	free func()
}

// NewAEAD returns AES-256-GCM for a key of 32 bytes. It expands the key inside [Do], moves the state
// into the key region and wipes the copies on the heap. The caller wipes key, and calls runtime.GC
// twice after it has loaded a set of keys.
func (m *Memory) NewAEAD(key []byte) (a *AEAD, err error) {
	if len(key) != KeyBytes {
		return nil, fmt.Errorf("new aead: %w", errKeyLength)
	}
	Do(func() { a, err = m.newGCM(key) })
	if err != nil {
		return nil, fmt.Errorf("new aead: %w", err)
	}
	return a, nil
}

// newGCM returns the standard library's cipher, moved into the key region.
func (m *Memory) newGCM(key []byte) (*AEAD, error) {
	block, err := aes.NewCipher(key)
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
		return nil, fmt.Errorf("%w (remove fips140=only from GODEBUG)", err) // nothing else makes it fail for AES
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
	return &AEAD{seal: state.Seal, open: state.Open, free: func() { m.keys.free(mem) }}, nil
}

// Seal appends the ciphertext and tag of plaintext to dst. A nonce must never be used twice under
// one key. Seal panics unless nonce has 12 bytes (XChaCha20: 24).
func (a *AEAD) Seal(dst, nonce, plaintext, ad []byte) (encrypted []byte) {
	if insideDo() {
		return a.seal(dst, nonce, plaintext, ad)
	}
	Do(func() { encrypted = a.seal(dst, nonce, plaintext, ad) })
	return encrypted
}

// Open authenticates and decrypts encrypted, and appends the plaintext to dst. dst may be encrypted[:0].
// If authentication fails, Open wipes any bytes that it wrote to dst's spare capacity. It panics
// on a nonce of the wrong length.
func (a *AEAD) Open(dst, nonce, encrypted, ad []byte) (plaintext []byte, err error) {
	if insideDo() {
		return a.open(dst, nonce, encrypted, ad)
	}
	Do(func() { plaintext, err = a.open(dst, nonce, encrypted, ad) })
	return plaintext, err
}

// Destroy wipes the cipher state. No other call may be running, and a later Seal or Open panics.
// A second Destroy does nothing.
func (a *AEAD) Destroy() {
	if a.open == nil {
		return
	}
	a.seal = nil // a wiped state would go on encrypting, under a key of zeros
	a.open = nil
	a.free()
}

// Block is the AES-256 block cipher. Its key schedule exists only in the key region. It is
// safe for concurrent use and prints as "[secret]". Like [AEAD], it always works inside [Do].
type Block struct {
	concealed
	encrypt, decrypt func(dst, src []byte) // take whole blocks; closures for the same reason as in AEAD
	free             func()
}

// NewBlock expands key (32 bytes) like [Memory.NewAEAD].
func (m *Memory) NewBlock(key []byte) (b *Block, err error) {
	if len(key) != KeyBytes {
		return nil, fmt.Errorf("new block cipher: %w", errKeyLength)
	}
	Do(func() { b, err = m.newBlock(key) })
	if err != nil {
		return nil, fmt.Errorf("new block cipher: %w", err)
	}
	return b, nil
}

// newBlock returns the standard library's cipher, moved into the key region.
func (m *Memory) newBlock(key []byte) (*Block, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	defer wipeState(block)
	moved, mem, err := relocate(m.keys, block)
	if err != nil {
		return nil, err
	}
	state := moved.(cipher.Block)
	return &Block{
		encrypt: oneByOne(state.Encrypt),
		decrypt: oneByOne(state.Decrypt),
		free:    func() { m.keys.free(mem) },
	}, nil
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

// EncryptAll encrypts each block of src on its own (ECB), which is safe only for ids that are random
// and distinct. dst and src have the same length, a multiple of 16, and may be the same slice.
// [ViewBlocks] turns a slice of ids into such bytes.
func (b *Block) EncryptAll(dst, src []byte) { cryptBlocks(b.encrypt, dst, src) }

// DecryptAll reverses [Block.EncryptAll].
func (b *Block) DecryptAll(dst, src []byte) { cryptBlocks(b.decrypt, dst, src) }

func cryptBlocks(crypt func(dst, src []byte), dst, src []byte) {
	if len(dst) != len(src) || len(src)%aes.BlockSize != 0 || shifted(dst, src) {
		panic("securemem: want whole blocks, equal lengths, and buffers that are the same or apart")
	}
	if insideDo() {
		crypt(dst, src)
		return
	}
	Do(func() { crypt(dst, src) })
}

// Destroy wipes the cipher state. No other call may be running, and a later use panics.
// A second Destroy does nothing.
func (b *Block) Destroy() {
	if b.encrypt == nil {
		return
	}
	b.encrypt = nil
	b.decrypt = nil
	b.free()
}

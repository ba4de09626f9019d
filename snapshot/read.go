package snapshot

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	"filippo.io/age"

	"cloakroom"
	"cloakroom/internal/checksum"
	"cloakroom/securemem"
)

// Open configures a [Reader] with the expected origin and the keys.
type Open struct {
	// Want is the origin that the snapshot must have, in every field. A caller that accepts any snapshot
	// fills it from [ReadHeader].
	Want Origin
	// Identity returns the snapshot identity of an epoch.
	Identity func(cloakroom.Epoch) (age.Identity, error)
	// Verify reports whether key is the id of one of this cluster's signing keys, and sig is that key's
	// signature of message in context.
	Verify func(key [keyIDBytes]byte, context string, message, sig []byte) bool
	// SkipSignature saves a pass of SHA-256. The caller must then check another signature of the cluster over the same
	// bytes, or have written them itself.
	SkipSignature bool
}

// Reader decrypts the state in a snapshot. After an error, every Read returns the same error.
//
// age authenticates every byte, but anybody who knows the public recipient can produce a valid stream.
// Only the signature at the end proves that this cluster made it. So use the state only after Read has
// returned [io.EOF].
type Reader struct {
	header Header
	src    *source
	body   *readAhead // buffers the age stream from src
	stream io.Reader  // decrypts body
	signed []byte     // the signed message: the header, and at the end also the hash
	left   int64      // bytes of the payload still to come
	verify func(key [keyIDBytes]byte, context string, message, sig []byte) bool
	err    error
}

// NewReader reads the headers of a snapshot from r, which must end where the snapshot does. It returns
// [ErrFormat], [ErrDamaged], [ErrOther] if the origin is not cfg.Want, or an error from r or the identity.
func NewReader(r io.Reader, cfg Open) (*Reader, error) {
	var faults []error
	if cfg.Identity == nil {
		faults = append(faults, errors.New("no source of identities given"))
	}
	if cfg.Verify == nil {
		faults = append(faults, errors.New("no verifier given"))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	s := &Reader{src: &source{from: r}, verify: cfg.Verify}
	if err := s.begin(cfg); err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	return s, nil
}

// Header returns the header. Trust it only once Read has returned [io.EOF].
func (s *Reader) Header() Header { return s.header }

// begin reads both headers, the snapshot's and age's. It checks the origin before it asks for a key.
func (s *Reader) begin(cfg Open) (err error) {
	if s.header, err = ReadHeader(s.src); err != nil {
		return err
	}
	if what := s.header.mismatch(&cfg.Want); what != "" {
		return fmt.Errorf("%w: %s", ErrOther, what)
	}
	identity, err := cfg.Identity(s.header.Epoch)
	if err != nil {
		return fmt.Errorf("identity of epoch %d: %w", s.header.Epoch, err)
	}
	s.left = s.header.Payload
	s.signed = s.header.append(make([]byte, 0, headerBytes+sha256.Size))
	s.body = newReadAhead(io.LimitReader(s.src, streamBytes(s.left)))
	if cfg.SkipSignature {
		s.body.sha = nil
	}
	if err := s.body.fill(); err != nil {
		return err
	}
	recorder := &recordingIdentity{Identity: identity}
	securemem.Do(func() { s.stream, err = age.Decrypt(s.body, recorder) })
	switch {
	case err == nil:
		return nil
	case recorder.err != nil:
		return fmt.Errorf("identity of epoch %d: %w", s.header.Epoch, recorder.err)
	case errors.Is(err, age.ErrIncorrectIdentity):
		return fmt.Errorf("%w: not encrypted to the identity of epoch %d", ErrDamaged, s.header.Epoch)
	}
	return s.stepError("age header")
}

// Read returns the next bytes of the state. It returns [io.EOF] only if the state is complete, nothing
// follows the snapshot, and the signature is valid. Otherwise the stream ends with [ErrDamaged],
// [ErrSignature] or an error from the underlying reader.
func (s *Reader) Read(p []byte) (n int, err error) {
	if s.err != nil {
		return 0, s.err
	}
	if err = s.body.fill(); err == nil {
		securemem.Do(func() { n, err = s.stream.Read(p) })
		s.left -= int64(n)
	}
	if err == nil {
		return n, nil
	}
	s.stream = nil // drop the stream's key, so that it can be wiped
	if err == io.EOF {
		err = s.end()
	} else {
		err = s.stepError("age stream")
	}
	s.err = io.EOF
	if err != nil {
		s.err = fmt.Errorf("read snapshot: %w", err)
	}
	return n, s.err
}

// end checks the state's length, the end of the input, and the signature.
func (s *Reader) end() error {
	if s.left != 0 { // the age header did not have the length of format 1
		return s.stepError("length of the state")
	}
	var trailer [trailerBytes]byte
	if _, err := io.ReadFull(s.src, trailer[:]); err != nil {
		return s.stepError("trailer")
	}
	if n, err := io.ReadFull(s.src, make([]byte, 1)); n != 0 || err != io.EOF {
		return s.stepError("end")
	}
	if s.body.sha == nil {
		return nil
	}
	s.signed = s.body.sha.Sum(s.signed)
	if !s.verify([keyIDBytes]byte(trailer[:]), Context, s.signed, trailer[keyIDBytes:]) {
		return ErrSignature
	}
	return nil
}

// stepError returns the underlying reader's error if there was one, and otherwise [ErrDamaged] with the
// name of the failed step. age's own error is left out, because it quotes up to 2 MiB of the input.
func (s *Reader) stepError(step string) error {
	if s.src.err != nil {
		return s.src.err
	}
	return fmt.Errorf("%w: %s", ErrDamaged, step)
}

// readAhead buffers the next bytes of the age stream, so that age never calls the underlying reader.
// That reader may allocate and block, which must not happen inside securemem.Do.
type readAhead struct {
	from  io.Reader
	sha   hash.Hash // hash of all bytes read so far; nil with [Open.SkipSignature]
	buf   []byte
	next  []byte // the unread part of buf
	ended bool   // no bytes follow next
}

// newReadAhead returns a buffer for as much as age reads at a time: a chunk, and one more byte to see
// whether another chunk follows. The age header is shorter than that.
func newReadAhead(from io.Reader) *readAhead {
	return &readAhead{from: from, sha: checksum.New(), buf: make([]byte, chunkBytes+chunkTagBytes+1)}
}

// fill fills the buffer, or reads to the end of the stream. Call it before each call into age.
func (b *readAhead) fill() error {
	if b.ended || len(b.next) == len(b.buf) {
		return nil
	}
	have := copy(b.buf, b.next)
	n, err := io.ReadFull(b.from, b.buf[have:])
	if b.sha != nil {
		b.sha.Write(b.buf[have : have+n])
	}
	b.next = b.buf[:have+n]
	if err == io.EOF || err == io.ErrUnexpectedEOF {
		b.ended = true
		return nil
	}
	return err
}

// Read implements io.Reader for age.
func (b *readAhead) Read(p []byte) (int, error) {
	if len(b.next) == 0 && len(p) > 0 {
		if b.ended {
			return 0, io.EOF
		}
		return 0, io.ErrNoProgress // the age header is longer than the buffer
	}
	n := copy(p, b.next)
	b.next = b.next[n:]
	return n, nil
}

// source is a reader that remembers the underlying reader's error, other than io.EOF.
type source struct {
	from io.Reader
	err  error
}

func (s *source) Read(p []byte) (int, error) {
	n, err := s.from.Read(p)
	if err != nil && err != io.EOF {
		s.err = err
	}
	return n, err
}

// recordingIdentity remembers an error from Unwrap, since a failure of the identity does not mean that the
// snapshot is damaged. age.ErrIncorrectIdentity is not such a failure.
type recordingIdentity struct {
	age.Identity
	err error
}

// Unwrap implements age.Identity.
func (k *recordingIdentity) Unwrap(stanzas []*age.Stanza) ([]byte, error) {
	key, err := k.Identity.Unwrap(stanzas)
	if err != nil && !errors.Is(err, age.ErrIncorrectIdentity) {
		k.err = err
	}
	return key, err
}

// Signed reports whether verify, which is like [Open.Verify], accepts the signature of a whole snapshot. It decrypts
// nothing.
func Signed(stored []byte, verify func(key [keyIDBytes]byte, context string, message, sig []byte) bool) bool {
	end := len(stored) - trailerBytes
	if end < headerBytes {
		return false
	}
	sum := sha256.Sum256(stored[headerBytes:end])                  // not secret: ciphertext
	message := append(stored[:headerBytes:headerBytes], sum[:]...) // the capacity makes append copy the header
	trailer := stored[end:]
	return verify([keyIDBytes]byte(trailer), Context, message, trailer[keyIDBytes:])
}

package snapshot

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"

	"filippo.io/age"

	"cloakroom/internal/checksum"
	"cloakroom/securemem"
)

// Seal configures a [Writer] with the keys.
type Seal struct {
	// Recipient is the post-quantum recipient of the epoch in the header.
	Recipient age.Recipient
	// Sign signs message in context, and returns the id of the signing key and the signature.
	Sign func(context string, message []byte) (key [keyIDBytes]byte, sig []byte)
}

var (
	errPayload   = errors.New("the state has another length than its header says")
	errRecipient = errors.New("the recipient is not of the kind format 1 has")
	errClosed    = errors.New("it is closed")
)

// Writer writes one snapshot. After an error, every call returns the same error.
type Writer struct {
	dst    io.Writer
	sign   func(context string, message []byte) ([keyIDBytes]byte, []byte)
	stream io.WriteCloser // encrypts into out
	out    bytes.Buffer   // ciphertext not yet written to dst; at most one chunk
	sha    hash.Hash      // hash of the age stream so far
	signed []byte         // the signed message: the header, and at the end also the hash
	left   int64          // bytes of the payload still to come
	err    error
}

// NewWriter writes the headers of a snapshot to w, and returns a writer for the state. The caller must
// write exactly h.Payload bytes and then call Close. Only Close signs, so an incomplete snapshot is
// never valid.
//
// NewWriter fails if h or cfg is invalid, or with an error from w.
func NewWriter(w io.Writer, h Header, cfg Seal) (*Writer, error) {
	faults := []error{h.validate()}
	if cfg.Recipient == nil {
		faults = append(faults, errors.New("no recipient given"))
	}
	if cfg.Sign == nil {
		faults = append(faults, errors.New("no signer given"))
	}
	if err := errors.Join(faults...); err != nil {
		return nil, fmt.Errorf("write snapshot: %w", err)
	}
	s := &Writer{dst: w, sha: checksum.New(), sign: cfg.Sign, left: h.Payload}
	s.signed = h.append(make([]byte, 0, headerBytes+sha256.Size))
	if err := s.begin(cfg.Recipient); err != nil {
		return nil, fmt.Errorf("write snapshot: %w", err)
	}
	return s, nil
}

// begin writes both headers, the snapshot's and age's.
func (s *Writer) begin(to age.Recipient) error {
	s.out.Grow(chunkBytes + chunkTagBytes)
	if _, err := s.dst.Write(s.signed); err != nil {
		return err
	}
	return s.encrypt(func() (err error) {
		s.stream, err = age.Encrypt(&s.out, to)
		if err == nil && s.out.Len() != ageHeaderBytes+ageNonceBytes {
			err = errRecipient // the snapshot would not have the length that Size returns
		}
		return err
	})
}

// encrypt runs f, which uses the stream's key and writes to s.out, inside securemem.Do. So the memory that
// f allocates is wiped once it is garbage. encrypt then writes s.out to the destination, outside Do.
func (s *Writer) encrypt(f func() error) (err error) {
	securemem.Do(func() { err = f() })
	if err != nil {
		return err
	}
	s.sha.Write(s.out.Bytes())
	_, err = s.out.WriteTo(s.dst)
	return err
}

// Write encrypts the next bytes of the state. It fails if they exceed Header.Payload.
func (s *Writer) Write(p []byte) (int, error) {
	if s.err != nil {
		return 0, s.err
	}
	if int64(len(p)) > s.left {
		s.err = fmt.Errorf("write snapshot: %w", errPayload)
		return 0, s.err
	}
	n := 0
	for n < len(p) {
		piece := p[n:min(len(p), n+chunkBytes)]
		err := s.encrypt(func() error {
			_, err := s.stream.Write(piece)
			return err
		})
		if err != nil {
			s.err = fmt.Errorf("write snapshot: %w", err)
			return n, s.err
		}
		n += len(piece)
		s.left -= int64(len(piece))
	}
	return n, nil
}

// Close writes the end of the age stream and the signature. It does not close the underlying writer.
// It fails if the state is incomplete, and when it is called again.
func (s *Writer) Close() error {
	if s.err != nil {
		return s.err
	}
	if err := s.end(); err != nil {
		s.err = fmt.Errorf("close snapshot: %w", err)
		return s.err
	}
	s.err = fmt.Errorf("write snapshot: %w", errClosed)
	return nil
}

// end finishes the age stream, and writes the key id and the signature over the header and the stream's hash.
func (s *Writer) end() error {
	if s.left != 0 {
		return errPayload
	}
	if err := s.encrypt(s.stream.Close); err != nil {
		return err
	}
	s.stream = nil // drop the stream's key, so that it can be wiped
	s.signed = s.sha.Sum(s.signed)
	key, sig := s.sign(Context, s.signed)
	if len(sig) != signatureBytes {
		return fmt.Errorf("a signature of %d bytes: want %d", len(sig), signatureBytes)
	}
	_, err := s.dst.Write(append(key[:], sig...))
	return err
}

package keyring

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"filippo.io/age"

	"cloakroom/internal/collector"
	"cloakroom/securemem"
	"cloakroom/securemem/recovery"
)

// Keyring file, format 1. Each node stores on its disk the blob of one version, encrypted to the
// recovery recipient. docs/reference/storage-format.md#the-keyring has the table of its bytes.
//
// The header can be read without a key. It gives the version and says which shares decrypt the file.
// The encrypted hash binds the header to the content, so an attacker who can write to the disk cannot
// make the node collect shares for a forged header. The blob must match the hash in the header, which
// the directory has committed.
const fileFormat = 1

// MaxFileBytes bounds a keyring file.
const MaxFileBytes = 128 << 10

// maxFileHeader bounds the first line of a keyring file.
const maxFileHeader = 16 << 10

// FileHeader is the unencrypted first line of a keyring file.
type FileHeader struct {
	Format   int             `json:"format"`
	Cluster  clusterID       `json:"cluster"`
	Version  uint64          `json:"version"`
	Hash     recovery.Hash   `json:"hash"` // hash of the keyring's blob
	Recovery recovery.Public `json:"recovery"`
}

// clusterID is a cluster id; its text form is hex.
type clusterID [16]byte

// MarshalText returns 32 hex digits.
func (id clusterID) MarshalText() ([]byte, error) { return hex.AppendEncode(nil, id[:]), nil }

// UnmarshalText parses 32 hex digits.
func (id *clusterID) UnmarshalText(text []byte) error {
	if len(text) != 2*len(id) {
		return errors.New("want 32 hex digits")
	}
	if _, err := hex.Decode(id[:], text); err != nil {
		return errors.New("want 32 hex digits")
	}
	return nil
}

// ErrFile is returned by [OpenFile] and [ReadFileHeader] for a file that is damaged or is not a
// keyring file of this cluster.
var ErrFile = errors.New("not a keyring file of this cluster, or damaged")

// SealFile returns the keyring file of the current version, encrypted to the cluster's recovery
// recipient. Every node writes its own file for each version. SealFile takes milliseconds.
func (k *Keyring) SealFile(public recovery.Public) ([]byte, error) {
	recipient, err := public.AgeRecipient()
	if err == nil {
		err = public.Check()
	}
	if err != nil {
		return nil, fmt.Errorf("encrypt keyring file: %w", err)
	}
	k.mu.Lock() // keeps Close from wiping the keys
	defer k.mu.Unlock()
	if k.closed {
		return nil, fmt.Errorf("encrypt keyring file: %w", ErrClosed)
	}
	r := k.ring.Load()
	blob, err := r.encode(k.cfg)
	if err != nil {
		return nil, fmt.Errorf("encrypt keyring file: %w", err)
	}
	defer collector.Soon()
	defer blob.Destroy()
	header := FileHeader{Format: fileFormat, Cluster: k.cfg.Cluster, Version: r.version, Hash: r.hash, Recovery: public}
	file, err := header.line()
	if err != nil {
		return nil, fmt.Errorf("encrypt keyring file: %w", err)
	}
	sum := securemem.SHA256(file)
	out := bytes.NewBuffer(file)
	out.Grow(MaxFileBytes) // so that the buffer does not grow inside securemem.Do
	blob.Use(func(blob []byte) { err = encryptAge(out, recipient, sum[:], blob) })
	if err != nil {
		return nil, fmt.Errorf("encrypt keyring file: %w", err)
	}
	return bytes.Clone(out.Bytes()), nil
}

// encryptAge encrypts parts into one age file. It is called inside securemem.Do.
func encryptAge(out io.Writer, to age.Recipient, parts ...[]byte) error {
	w, err := age.Encrypt(out, to)
	if err != nil {
		return err
	}
	for _, part := range parts {
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return w.Close()
}

// line returns the header as the first line of a file.
func (h *FileHeader) line() ([]byte, error) {
	b, err := json.Marshal(h)
	if err == nil && len(b) >= maxFileHeader {
		err = errors.New("header is too long")
	}
	return append(b, '\n'), err
}

// ReadFileHeader parses the first line of a keyring file. Only [OpenFile] authenticates it.
func ReadFileHeader(file []byte) (FileHeader, error) {
	h, _, err := splitFile(file)
	if err != nil {
		return FileHeader{}, fmt.Errorf("read keyring file: %w", err)
	}
	return h, nil
}

// splitFile returns the header of a file and the length of its line.
func splitFile(file []byte) (h FileHeader, end int, err error) {
	if len(file) > MaxFileBytes {
		return h, 0, ErrFile
	}
	end = bytes.IndexByte(file[:min(len(file), maxFileHeader)], '\n') + 1
	if end == 0 || json.Unmarshal(file[:end], &h) != nil || h.Format != fileFormat {
		return FileHeader{}, 0, ErrFile
	}
	again, err := h.line()
	if err != nil || !bytes.Equal(again, file[:end]) || h.Recovery.Check() != nil {
		return FileHeader{}, 0, ErrFile
	}
	return h, end, nil
}

// OpenFile decrypts a keyring file. identity is the recovery identity, made from a seed in guarded
// memory. OpenFile returns [ErrFile] unless the file has exactly the right form, and a different error
// if the file is encrypted to another identity. As soon as the caller can read the directory, it
// compares Version and Hash with the committed ones.
func OpenFile(cfg Config, file []byte, identity age.Identity) (*Keyring, FileHeader, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, FileHeader{}, fmt.Errorf("open keyring file: %w", err)
	}
	h, end, err := splitFile(file)
	if err == nil && h.Cluster != cfg.Cluster {
		err = ErrFile
	}
	if err != nil {
		return nil, FileHeader{}, fmt.Errorf("open keyring file: %w", err)
	}
	// Size the buffer by the part after age's "---" line, which is longer than the plaintext. The whole
	// file has over 4 KiB, and the key region of a running node may have no free range that large.
	payload := end + max(bytes.Index(file[end:], []byte("\n--- ")), 0)
	buf, err := cfg.Memory.NewSecret(min(len(file)-payload+1, securemem.MaxSecret))
	if err != nil {
		return nil, FileHeader{}, fmt.Errorf("open keyring file: %w", err)
	}
	defer collector.Soon()
	defer buf.Destroy()
	var r *ring
	buf.Use(func(buf []byte) {
		var blob []byte
		if blob, err = openAge(buf, file[end:], securemem.SHA256(file[:end]), identity); err == nil {
			r, err = h.decode(cfg, blob)
		}
	})
	if err != nil {
		return nil, FileHeader{}, fmt.Errorf("open keyring file: %w", err)
	}
	k, err := newKeyring(cfg, r)
	if err != nil {
		return nil, FileHeader{}, fmt.Errorf("open keyring file: %w", err)
	}
	return k, h, nil
}

// openAge decrypts an age file into buf, checks the hash of the header, and returns the blob. It is
// called inside securemem.Do.
func openAge(buf, file []byte, header [32]byte, identity age.Identity) ([]byte, error) {
	stream, err := age.Decrypt(bytes.NewReader(file), identity)
	if errors.Is(err, age.ErrIncorrectIdentity) {
		return nil, errors.New("it is encrypted to somebody else")
	}
	if err != nil { // not wrapped, because age's error quotes its input
		return nil, ErrFile
	}
	n, err := io.ReadFull(stream, buf)
	if !errors.Is(err, io.ErrUnexpectedEOF) || n < len(header) || [32]byte(buf[:len(header)]) != header {
		return nil, ErrFile
	}
	return buf[len(header):n], nil
}

// decode decodes the blob of a file, and checks its hash and version against the header.
func (h *FileHeader) decode(cfg Config, blob []byte) (*ring, error) {
	if recovery.Hash(securemem.SHA256(blob)) != h.Hash {
		return nil, ErrFile
	}
	r, err := decodeRing(cfg, blob)
	if err != nil {
		return nil, err
	}
	if r.version != h.Version {
		r.destroy()
		return nil, ErrFile
	}
	return r, nil
}

package backup

import (
	"archive/tar"
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"math/big"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/checksum"
	"cloakroom/securemem/keyring"
	"cloakroom/snapshot"
)

// Writer writes one backup. The caller adds the parts in the order of the format, and then calls Finish.
// A Writer is not safe for concurrent use.
type Writer struct {
	header Header
	ring   *keyring.Keyring
	dst    io.Writer
	sum    hash.Hash
	tar    *tar.Writer
}

// NewWriter writes the header to dst. ring encrypts audit logs and signs the manifest.
func NewWriter(dst io.Writer, h Header, ring *keyring.Keyring) (*Writer, error) {
	h.Format = Format
	w := &Writer{header: h, ring: ring, dst: dst, sum: checksum.New()}
	w.tar = tar.NewWriter(io.MultiWriter(dst, w.sum))
	text, err := json.Marshal(h)
	if err != nil {
		return nil, err
	}
	return w, addFile(w.tar, headerName, text)
}

func beginFile(t *tar.Writer, name string, size int64) error {
	return t.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Size: size, Mode: 0o600})
}

func addFile(t *tar.Writer, name string, data []byte) error {
	if err := beginFile(t, name, int64(len(data))); err != nil {
		return err
	}
	_, err := t.Write(data)
	return err
}

// copyBytes is the size of the writes of a snapshot. Each costs HTTP one more TLS record, and a node yields to reads only between them.
const copyBytes = 128 << 10

// AddSnapshot copies the encrypted snapshot of a group, which has size bytes.
func (w *Writer) AddSnapshot(g directory.GroupID, size int64, from io.Reader) error {
	if err := beginFile(w.tar, PartName(g), size); err != nil {
		return err
	}
	n, err := io.CopyBuffer(w.tar, io.LimitReader(from, size), make([]byte, min(size+1, copyBytes)))
	if err == nil && n < size {
		return io.ErrUnexpectedEOF
	}
	return err
}

// CreateSnapshot is [Writer.AddSnapshot] for a caller that writes the size bytes itself.
func (w *Writer) CreateSnapshot(g directory.GroupID, size int64) (io.Writer, error) {
	return w.tar, beginFile(w.tar, PartName(g), size)
}

// AddAudit encrypts and adds a piece of a file of a node's audit log. Files and pieces count from 0.
func (w *Writer) AddAudit(node string, file, piece int, data []byte) error {
	if err := beginFile(w.tar, auditName(node, file, piece), snapshot.Size(int64(len(data)))); err != nil {
		return err
	}
	return encryptAudit(w.tar, snapshot.Origin{Cluster: w.header.Cluster, Group: uint32(auditGroup), Generation: 1}, w.header.Created, data, w.ring)
}

// Finish adds the keyring file and signs the backup. It fills in the manifest's header, hash and keys.
func (w *Writer) Finish(keyringFile []byte, m Manifest) (err error) {
	if err := addFile(w.tar, keyringName, keyringFile); err != nil {
		return err
	}
	m.Header, m.Content = w.header, directory.Digest(w.sum.Sum(nil))
	if m.CA, m.Signer, err = certifySigner(w.ring); err != nil {
		return fmt.Errorf("certify signing key: %w", err)
	}
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	end, err := ending(len(keyringFile), text, w.ring.Sign(signatureContext, text))
	if err == nil {
		_, err = w.dst.Write(end)
	}
	return err
}

// certifySigner returns the CA key and a certificate of the signing key. People know only the CA key's
// fingerprint, and that key signs nothing but certificates.
func certifySigner(ring *keyring.Keyring) (ca, signer []byte, err error) {
	if ca, err = x509.MarshalPKIXPublicKey(ring.CAPublicKey()); err != nil {
		return nil, nil, err
	}
	keys := ring.PublicKeys()
	// The certificate expired in 1970, so it cannot be used for TLS.
	template := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: signerName}, NotBefore: time.Unix(0, 0), NotAfter: time.Unix(0, 0)}
	signer, err = x509.CreateCertificate(nil, template, &x509.Certificate{}, ed25519.PublicKey(keys[len(keys)-1].Key), ring.CA())
	return ca, signer, err
}

// blockBytes is the size to which tar pads each file.
const blockBytes = 512

func padding(size int) int { return -size & (blockBytes - 1) }

// ending returns all bytes that follow a keyring file of that size.
func ending(keyringBytes int, manifest, signature []byte) ([]byte, error) {
	end := bytes.NewBuffer(make([]byte, padding(keyringBytes)))
	t := tar.NewWriter(end)
	err := errors.Join(addFile(t, manifestName, manifest), addFile(t, signatureName, signature), t.Close())
	return end.Bytes(), err
}

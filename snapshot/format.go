package snapshot

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"cloakroom"
)

// Format 1 of a snapshot. docs/reference/storage-format.md#a-snapshot has the table of its bytes.
// The payload's length determines the total length; see [Size]. Nothing may follow the signature.
const (
	magic       = "CLKSNAPS"
	format      = 1
	headerBytes = 96

	// The header of an age file for one hybrid recipient has a fixed length. The encapsulated key has
	// 1120 bytes, the wrapped file key 32 and the MAC 32, all in base64 without padding.
	ageHeaderBytes = len("age-encryption.org/v1\n") +
		len("-> mlkem768x25519 \n") + 1494 +
		43 + len("\n") +
		len("--- \n") + 43
	ageNonceBytes = 16
	chunkBytes    = 64 << 10
	chunkTagBytes = 16

	keyIDBytes     = 8
	signatureBytes = 64
	trailerBytes   = keyIDBytes + signatureBytes

	// maxPayload keeps every sum of lengths within an int64.
	maxPayload = math.MaxInt64 / 2
)

// Context is the context of the signature; see the keyring's Sign.
const Context = "snapshot"

// The errors for an invalid snapshot. An error from the underlying reader is returned instead of these,
// since a broken connection says nothing about the snapshot.
var (
	ErrFormat    = errors.New("not a snapshot of format 1")
	ErrOther     = errors.New("snapshot of something else")
	ErrDamaged   = errors.New("snapshot is damaged, cut short or too long")
	ErrSignature = errors.New("snapshot is not signed by this cluster")
)

// Origin identifies the cluster, group and log position that a snapshot was taken from.
type Origin struct {
	Cluster    [16]byte
	Group      uint32 // 0 the directory, 1+n shard n
	Generation uint32 // starts at 1, and grows whenever the group starts over, as after a restore
	Index      uint64 // index of the last log entry in the state
	Term       uint64 // term of that entry
}

// Header is the part of a snapshot that is readable without keys. Trust it only once the signature has
// been checked.
type Header struct {
	Origin
	Created int64           // Unix milliseconds
	Epoch   cloakroom.Epoch // epoch of the snapshot identity that the state is encrypted to
	// Lowest and Highest bound the key epochs of the records in the state, and so the keys that a restore
	// needs. Both are 0 if there are no encrypted records.
	Lowest, Highest cloakroom.Epoch
	// Records, Living and Erased are a shard's counts. They are 0 for the directory.
	Records, Living, Erased uint64
	Payload                 int64 // length of the state in bytes
}

// Size is the exact length in bytes of a snapshot whose state has payload
// bytes.
func Size(payload int64) int64 {
	return headerBytes + streamBytes(payload) + trailerBytes
}

// streamBytes returns the length of the age file that encrypts payload bytes. Even an empty payload takes one chunk.
func streamBytes(payload int64) int64 {
	chunks := max(1, (payload+chunkBytes-1)/chunkBytes)
	return int64(ageHeaderBytes) + ageNonceBytes + payload + chunks*chunkTagBytes
}

// ReadHeader reads the header of a snapshot from r, and nothing after it. It returns [ErrFormat] if the
// header is not well formed. It does not check the signature.
func ReadHeader(r io.Reader) (Header, error) {
	var b [headerBytes]byte
	if _, err := io.ReadFull(r, b[:]); err == io.EOF || err == io.ErrUnexpectedEOF {
		return Header{}, fmt.Errorf("read snapshot header: %w", ErrFormat)
	} else if err != nil {
		return Header{}, fmt.Errorf("read snapshot header: %w", err)
	}
	h, err := decodeHeader(&b)
	if err != nil {
		return Header{}, fmt.Errorf("read snapshot header: %w", err)
	}
	return h, nil
}

// append appends the encoded header to dst.
func (h *Header) append(dst []byte) []byte {
	be := binary.BigEndian
	dst = append(dst, magic...)
	dst = be.AppendUint16(dst, format)
	dst = append(dst, h.Cluster[:]...)
	dst = be.AppendUint32(dst, h.Group)
	dst = be.AppendUint32(dst, h.Generation)
	dst = be.AppendUint64(dst, h.Index)
	dst = be.AppendUint64(dst, h.Term)
	dst = be.AppendUint64(dst, uint64(h.Created))
	for _, e := range []cloakroom.Epoch{h.Epoch, h.Lowest, h.Highest} {
		dst = be.AppendUint16(dst, uint16(e))
	}
	for _, n := range []uint64{h.Records, h.Living, h.Erased, uint64(h.Payload)} {
		dst = be.AppendUint64(dst, n)
	}
	return dst
}

// decodeHeader parses and validates a header. The offsets follow the order in which [Header.append] writes.
func decodeHeader(b *[headerBytes]byte) (Header, error) {
	be := binary.BigEndian
	if string(b[:8]) != magic || be.Uint16(b[8:]) != format {
		return Header{}, ErrFormat
	}
	h := Header{
		Origin: Origin{
			Cluster: [16]byte(b[10:]), Group: be.Uint32(b[26:]), Generation: be.Uint32(b[30:]),
			Index: be.Uint64(b[34:]), Term: be.Uint64(b[42:]),
		},
		Created: int64(be.Uint64(b[50:])),
		Epoch:   cloakroom.Epoch(be.Uint16(b[58:])),
		Lowest:  cloakroom.Epoch(be.Uint16(b[60:])),
		Highest: cloakroom.Epoch(be.Uint16(b[62:])),
		Records: be.Uint64(b[64:]), Living: be.Uint64(b[72:]), Erased: be.Uint64(b[80:]),
		Payload: int64(be.Uint64(b[88:])),
	}
	if faults := h.validate(); faults != nil {
		return Header{}, fmt.Errorf("%w: %w", ErrFormat, faults)
	}
	return h, nil
}

// validate reports all invalid fields of h.
func (h *Header) validate() error {
	var all []error
	fault := func(is bool, text string) {
		if is {
			all = append(all, errors.New(text))
		}
	}
	fault(h.Cluster == [16]byte{}, "no cluster")
	fault(h.Generation == 0, "generation 0")
	fault(h.Created < 0, "created before 1970")
	fault(h.Epoch == 0, "epoch 0")
	onlyOneBound := (h.Lowest == 0) != (h.Highest == 0)
	fault(h.Lowest > h.Highest || onlyOneBound, "no range of epochs")
	countsFit := h.Living <= h.Records && h.Erased <= h.Records-h.Living // their sum could overflow
	fault(!countsFit, "counts that contradict each other")
	fault(h.Payload < 0 || h.Payload > maxPayload, "a payload of no length")
	return errors.Join(all...)
}

// mismatch describes the first difference between o and want, or returns "" if they are equal.
func (o *Origin) mismatch(want *Origin) string {
	switch {
	case o.Cluster != want.Cluster:
		return "another cluster"
	case o.Group != want.Group:
		return "another group"
	case o.Generation != want.Generation:
		return "another generation"
	case o.Index != want.Index || o.Term != want.Term:
		return "another index or term"
	}
	return ""
}

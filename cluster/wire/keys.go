package wire

import "encoding/binary"

const (
	// SealKeyBytes is the length of the MLKEM768-X25519 public key to which a hand-over is encrypted.
	SealKeyBytes = 1216
	// EncapsulationBytes is the length of the encapsulated key, from which the holder of the private key
	// derives the shared secret.
	EncapsulationBytes = 1120
	// MaxSealedKeys bounds an encrypted keyring: 64 KiB and a tag.
	MaxSealedKeys = 64<<10 + 16
)

// KeysRequest asks for the keys of the cluster. The connection identifies the
// node and its incarnation.
//
//	offset  size  content
//	0       1     format, 1
//	1       8     boot number of the caller
//	9       8     epoch of the order that has sealed the caller, or 0
//	17      1216  public key, made for this one hand-over
//	1233    2+…   address at which the caller can be dialled back
type KeysRequest struct {
	Boot, SealEpoch uint64
	Key             []byte // SealKeyBytes long
	Address         string
}

// Append appends the message to dst.
func (m *KeysRequest) Append(dst []byte) []byte {
	dst = binary.BigEndian.AppendUint64(append(dst, format), m.Boot)
	dst = binary.BigEndian.AppendUint64(dst, m.SealEpoch)
	return appendString(append(dst, m.Key...), m.Address)
}

// Decode reads one message; Key aliases b.
func (m *KeysRequest) Decode(b []byte) error {
	r := newReader(b)
	m.Boot, m.SealEpoch = r.uint64(), r.uint64()
	m.Key = r.take(SealKeyBytes)
	m.Address = r.string()
	return r.end()
}

// KeysReply hands over the keys, encrypted to the public key in the request.
//
//	offset  size  content
//	0       1     format, 1
//	1       1     verdict
//	2       2+…   text for the operator
//	if granted:
//	        8     version of the keyring
//	        32    its hash
//	        8     seal epoch
//	        1120  encapsulated key
//	        4+…   encrypted keyring, at most MaxSealedKeys
type KeysReply struct {
	Verdict            Verdict
	Text               string
	Version, SealEpoch uint64
	Hash               [32]byte
	Encapsulated       []byte // EncapsulationBytes long
	Sealed             []byte
}

// Append appends the message to dst.
func (m *KeysReply) Append(dst []byte) []byte {
	dst = appendString(append(dst, format, byte(m.Verdict)), m.Text)
	if m.Verdict != Granted {
		return dst
	}
	dst = append(binary.BigEndian.AppendUint64(dst, m.Version), m.Hash[:]...)
	dst = binary.BigEndian.AppendUint64(dst, m.SealEpoch)
	return appendBlob(append(dst, m.Encapsulated...), m.Sealed)
}

// Decode reads one message; its byte slices alias b.
func (m *KeysReply) Decode(b []byte) error {
	r := newReader(b)
	*m = KeysReply{Verdict: r.verdict(), Text: r.string()}
	if m.Verdict == Granted {
		m.Version = r.uint64()
		copy(m.Hash[:], r.take(len(m.Hash)))
		m.SealEpoch = r.uint64()
		m.Encapsulated = r.take(EncapsulationBytes)
		m.Sealed = r.blob(MaxSealedKeys)
	}
	return r.end()
}

// NewKeysRequest asks for the callee's keyring, if that is the wanted version. The reply is a [KeysReply].
//
//	offset  size  content
//	0       1     format, 1
//	1       8     version of the caller's keyring
//	9       32    hash of the wanted version; zeros: any that is newer than the caller's
//	41      1216  public key, made for this one hand-over
type NewKeysRequest struct {
	Version uint64
	Hash    [32]byte
	Key     []byte // SealKeyBytes long
}

// Append appends the message to dst.
func (m *NewKeysRequest) Append(dst []byte) []byte {
	return append(append(binary.BigEndian.AppendUint64(append(dst, format), m.Version), m.Hash[:]...), m.Key...)
}

// Decode reads one message; Key aliases b.
func (m *NewKeysRequest) Decode(b []byte) error {
	r := newReader(b)
	m.Version = r.uint64()
	copy(m.Hash[:], r.take(len(m.Hash)))
	m.Key = r.take(SealKeyBytes)
	return r.end()
}

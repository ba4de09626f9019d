package seal

import (
	"crypto"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/binary"
	"encoding/json"
	"fmt"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/securemem/keyring"
)

// state is the content of seal.json, and the request and reply of the call wire.Seal. Format 1 is one JSON object:
//
//	member   content
//	format   1
//	epoch    the highest seal epoch that the node knows
//	order    the order of that epoch, until the node has its keys again
//	stored   in a reply: the order is on the node's disk
type state struct {
	Format int    `json:"format"`
	Epoch  uint64 `json:"epoch"`
	Order  *order `json:"order,omitempty"`
	Stored bool   `json:"stored,omitempty"`
}

const (
	format        = 1
	maxStateBytes = 4 << 10
)

// order is one principal's order to seal the cluster. The cluster's CA key signs it, because a node without
// keys knows no other public key. No certificate begins like the signed bytes:
//
//	size  content
//	18    "cloakroom/v1/seal" ‖ 0x00
//	16    cluster id
//	8     epoch, big-endian
//	8     at, big-endian
//	…     by ‖ 0x00 ‖ node
type order struct {
	At        int64  `json:"at"`   // Unix milliseconds
	By        string `json:"by"`   // the principal
	Node      string `json:"node"` // the node that the principal called
	Signature []byte `json:"signature"`
}

func (s state) encode() []byte {
	s.Format = format
	data, _ := json.Marshal(s) // it has only numbers and strings
	return data
}

func decode(data []byte) (s state, err error) {
	if len(data) > maxStateBytes || json.Unmarshal(data, &s) != nil || s.Format != format {
		return state{}, fmt.Errorf("read the state of the seal: %w", cloakroom.ErrMalformed)
	}
	return s, nil
}

func (s state) signedBytes(cluster directory.ID) []byte {
	b := append([]byte("cloakroom/v1/seal\x00"), cluster[:]...)
	b = binary.BigEndian.AppendUint64(b, s.Epoch)
	b = binary.BigEndian.AppendUint64(b, uint64(s.Order.At))
	return append(b, s.Order.By+"\x00"+s.Order.Node...)
}

// sign sets the signature of s.Order.
func (s state) sign(cluster directory.ID, ring *keyring.Keyring) (err error) {
	s.Order.Signature, err = ring.CA().Sign(nil, s.signedBytes(cluster), crypto.Hash(0))
	return err
}

// signedBy reports whether the key of the first certificate in roots, which are in DER, has signed s.Order.
func (s state) signedBy(cluster directory.ID, roots []byte) bool {
	list, err := x509.ParseCertificates(roots)
	if err != nil || len(list) == 0 {
		return false
	}
	key, ok := list[0].PublicKey.(ed25519.PublicKey)
	return ok && ed25519.Verify(key, s.signedBytes(cluster), s.Order.Signature)
}

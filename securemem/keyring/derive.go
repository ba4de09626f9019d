package keyring

import (
	"crypto/hkdf"
	"crypto/sha256"

	"cloakroom/securemem"
)

// infoPrefix begins the info of every derivation and the context of every signature. It separates
// our keys from any other future use of HKDF on the same parent key.
const infoPrefix = "cloakroom/v1/"

// derive calls use with the 32-byte key (RFC 5869)
//
//	HKDF-SHA-256(parent, salt = cluster id, info = "cloakroom/v1/" ‖ purpose ‖ 0x00 ‖ context)
//
// and wipes the key afterwards. context must have a fixed length for each purpose. crypto/hkdf leaves
// intermediate keys on the heap. They are allocated inside securemem.Do, so the caller wipes them
// by calling collector.Soon.
func (k *Keyring) derive(parent *securemem.Secret, purpose string, context []byte, use func(key []byte) error) error {
	info := infoPrefix + purpose + "\x00" + string(context)
	var err error
	parent.Use(func(secret []byte) {
		var key []byte
		key, err = hkdf.Key(sha256.New, secret, k.cfg.Cluster[:], info, keyBytes) // wiped: by collector.Soon
		if err != nil {
			return
		}
		defer clear(key)
		err = use(key)
	})
	return err
}

// deriveCipher derives the key for a purpose without context, and returns the cipher or MAC that build
// makes from it. The key is wiped afterwards, so build must copy it into guarded memory.
func deriveCipher[C any](
	k *Keyring, parent *securemem.Secret, purpose string, build func(key []byte) (C, error),
) (c C, err error) {
	err = k.derive(parent, purpose, nil, func(key []byte) (err error) {
		c, err = build(key)
		return err
	})
	return c, err
}

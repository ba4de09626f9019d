// Package opaque encrypts the small strings that callers receive and send back, such as Cloakroom-Index and
// cursors. They reveal nothing and cannot be forged. Any node of the cluster can decrypt them.
//
// As the caller sees it (base64url without padding):
//
//	offset  size  content
//	0       16    tag: HMAC-SHA-256 under the request key, context "…/tag", of
//	              the plaintext, truncated
//	16      n     plaintext XOR keystream; block i of the keystream is the
//	              HMAC, context "…/stream", of the tag and i (4 bytes)
//
// The tag serves as the nonce, as in SIV (RFC 5297): equal plaintexts give equal ciphertexts, and no
// randomness is needed. A data key is not used, because a forged string could name any key-derivation
// number, and deriving a key costs a garbage collection.
package opaque

import (
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"

	"cloakroom/securemem/keyring"
)

// Codec encrypts and decrypts the opaque strings that callers send back, such as cursors.
type Codec struct{ Keys *keyring.Keyring }

// Kind holds the two contexts of the request key for one kind of opaque string.
type Kind struct{ Tag, Stream string }

const TagBytes = 16

// Encrypt encrypts text[TagBytes:] and appends the encoded result to dst. The first TagBytes of text
// are reserved for the tag. Encrypt overwrites text.
func (o Codec) Encrypt(dst []byte, kind Kind, text []byte) []byte {
	var tag [32]byte
	o.Keys.RequestMAC(&tag, kind.Tag, text[TagBytes:])
	copy(text, tag[:TagBytes])
	o.xorKeystream(kind, text[:TagBytes], text[TagBytes:])
	return base64.RawURLEncoding.AppendEncode(dst, text)
}

// Decrypt decrypts a string that a node of this cluster encrypted. It returns nil for any other input.
func (o Codec) Decrypt(kind Kind, encrypted []byte) []byte {
	text, err := base64.RawURLEncoding.Strict().AppendDecode(nil, encrypted)
	if err != nil || len(text) <= TagBytes {
		return nil
	}
	tag, body := text[:TagBytes], text[TagBytes:]
	o.xorKeystream(kind, tag, body)
	var want [32]byte
	o.Keys.RequestMAC(&want, kind.Tag, body)
	if subtle.ConstantTimeCompare(want[:TagBytes], tag) != 1 {
		return nil
	}
	return body
}

// xorKeystream encrypts or decrypts body in place.
func (o Codec) xorKeystream(kind Kind, tag, body []byte) {
	var block [32]byte
	var number [4]byte
	for i := uint32(0); len(body) > 0; i++ {
		binary.BigEndian.PutUint32(number[:], i)
		o.Keys.RequestMAC(&block, kind.Stream, tag, number[:])
		body = body[subtle.XORBytes(body, body, block[:]):]
	}
}

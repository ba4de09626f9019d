package subjects

import (
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"

	"cloakroom/securemem/keyring"
)

// This file encrypts the small strings that callers receive and send back, such as Cloakroom-Index and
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

// Opaque encrypts and decrypts the opaque strings that callers send back, such as cursors.
type Opaque struct{ Keys *keyring.Keyring }

// opaqueKind holds the two contexts of the request key for one kind of opaque string.
type opaqueKind struct{ tag, stream string }

const opaqueTagBytes = 16

// seal encrypts text[opaqueTagBytes:] and appends the encoded result to dst. The first opaqueTagBytes of text
// are reserved for the tag. seal overwrites text.
func (o Opaque) seal(dst []byte, kind opaqueKind, text []byte) []byte {
	var tag [32]byte
	o.Keys.RequestMAC(&tag, kind.tag, text[opaqueTagBytes:])
	copy(text, tag[:opaqueTagBytes])
	o.xorKeystream(kind, text[:opaqueTagBytes], text[opaqueTagBytes:])
	return base64.RawURLEncoding.AppendEncode(dst, text)
}

// open decrypts a string that a node of this cluster encrypted. It returns nil for any other input.
func (o Opaque) open(kind opaqueKind, sealed []byte) []byte {
	text, err := base64.RawURLEncoding.Strict().AppendDecode(nil, sealed)
	if err != nil || len(text) <= opaqueTagBytes {
		return nil
	}
	tag, body := text[:opaqueTagBytes], text[opaqueTagBytes:]
	o.xorKeystream(kind, tag, body)
	var want [32]byte
	o.Keys.RequestMAC(&want, kind.tag, body)
	if subtle.ConstantTimeCompare(want[:opaqueTagBytes], tag) != 1 {
		return nil
	}
	return body
}

// xorKeystream encrypts or decrypts body in place.
func (o Opaque) xorKeystream(kind opaqueKind, tag, body []byte) {
	var block [32]byte
	var number [4]byte
	for i := uint32(0); len(body) > 0; i++ {
		binary.BigEndian.PutUint32(number[:], i)
		o.Keys.RequestMAC(&block, kind.stream, tag, number[:])
		body = body[subtle.XORBytes(body, body, block[:]):]
	}
}

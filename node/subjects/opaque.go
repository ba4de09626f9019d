package subjects

import (
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"

	"cloakroom/securemem/keyring"
)

// This file seals small texts that callers carry back and forth, a
// Cloakroom-Index or the cursor of a stream. Whoever holds one learns nothing
// from it and can make none that was not given out; any node of the cluster
// opens it.
//
// As the caller sees it (base64url without padding):
//
//	offset  size  content
//	0       16    tag: HMAC-SHA-256 under the request key, context "…/tag", of
//	              the plaintext, cut off
//	16      n     plaintext XOR keystream; block i of the keystream is the
//	              HMAC, context "…/stream", of the tag and i (4 bytes)
//
// The tag stands for the nonce, as in SIV (RFC 5297): equal plaintexts have
// equal texts, and nothing has to be drawn. It is not sealed under a data key,
// because a made-up text could name any sealing number, and deriving one costs
// a garbage collection.

// Opaque seals and opens such texts.
type Opaque struct{ Keys *keyring.Keyring }

// opaqueKind is one kind of such texts: its contexts for the request key.
type opaqueKind struct{ tag, stream string }

const opaqueTagBytes = 16

// seal appends the sealed form of text[opaqueTagBytes:] to dst; the room
// in front of it is for the tag. text is changed.
func (o Opaque) seal(dst []byte, kind opaqueKind, text []byte) []byte {
	var tag [32]byte
	o.Keys.RequestMAC(&tag, kind.tag, text[opaqueTagBytes:])
	copy(text, tag[:opaqueTagBytes])
	o.cross(kind, text[:opaqueTagBytes], text[opaqueTagBytes:])
	return base64.RawURLEncoding.AppendEncode(dst, text)
}

// open returns the plaintext of what seal wrote on a node of this
// cluster, nil for anything else.
func (o Opaque) open(kind opaqueKind, sealed []byte) []byte {
	text, err := base64.RawURLEncoding.Strict().AppendDecode(nil, sealed)
	if err != nil || len(text) <= opaqueTagBytes {
		return nil
	}
	tag, body := text[:opaqueTagBytes], text[opaqueTagBytes:]
	o.cross(kind, tag, body)
	var want [32]byte
	o.Keys.RequestMAC(&want, kind.tag, body)
	if subtle.ConstantTimeCompare(want[:opaqueTagBytes], tag) != 1 {
		return nil
	}
	return body
}

// cross encrypts or decrypts body in place.
func (o Opaque) cross(kind opaqueKind, tag, body []byte) {
	var block [32]byte
	var number [4]byte
	for i := uint32(0); len(body) > 0; i++ {
		binary.BigEndian.PutUint32(number[:], i)
		o.Keys.RequestMAC(&block, kind.stream, tag, number[:])
		body = body[subtle.XORBytes(body, body, block[:]):]
	}
}

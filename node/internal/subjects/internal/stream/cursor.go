package stream

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"

	"cloakroom/internal/problem"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/subjects/internal/opaque"
)

// This file encrypts the cursor of an event stream, which is the subscriber's position in each shard's log.
// Log indexes are the same on all nodes, so any node can resume the stream.
//
// Plaintext of format 1, encrypted as package opaque describes:
//
//	offset  size  content
//	0       1     format, 1
//	1       8     hash of the subscriber's rules ([fingerprintOf])
//	9       …     for each shard in order: generation, index (uvarints)

const cursorFormat = 1

// opaqueCursor holds the key contexts for event cursors.
var opaqueCursor = opaque.Kind{Tag: "cursor/tag", Stream: "cursor/stream"}

// cursor is the position of a subscriber.
type cursor struct {
	fingerprint fingerprint
	marks       []mark // the position in each shard
}

// mark is a subscriber's position in the log of one shard.
type mark struct {
	generation uint32
	index      uint64
}

// fingerprint is a fingerprint of the grant and schema under which a subscriber received changes. If either changes,
// the subscriber may have cached values whose changes it is not sent.
type fingerprint [8]byte

// fingerprintOf hashes the caller's name, its grant and the schema epoch.
func fingerprintOf(c *access.Caller) fingerprint {
	text, _ := json.Marshal(struct { // these types cannot fail
		Name   string
		Grant  any
		Schema uint32
	}{c.Principal, c.Rules.View.PrincipalNamed(c.Principal).Grant, c.Rules.View.Schema.Epoch})
	sum := sha256.Sum256(text) // not secret: a grant
	return fingerprint(sum[:])
}

// errCursor is the error for every cursor that this cluster did not issue.
var errCursor = problem.Malformed("the cursor is not one that this cluster gave out")

// encryptCursor appends the encrypted form of c to dst.
func encryptCursor(o opaque.Codec, dst []byte, c *cursor) []byte {
	text := c.append(make([]byte, opaque.TagBytes, opaque.TagBytes+16+len(c.marks)*8))
	return o.Encrypt(dst, opaqueCursor, text)
}

// decryptCursor decrypts a cursor that a node of this cluster issued. It returns [cloakroom.ErrMalformed] for
// any other input.
func decryptCursor(o opaque.Codec, encrypted []byte) (*cursor, error) {
	body := o.Decrypt(opaqueCursor, encrypted)
	if body == nil {
		return nil, errCursor
	}
	return readCursor(body)
}

// append appends the plaintext of c to dst.
func (c *cursor) append(dst []byte) []byte {
	dst = append(dst, cursorFormat)
	dst = append(dst, c.fingerprint[:]...)
	for _, m := range c.marks {
		dst = binary.AppendUvarint(dst, uint64(m.generation))
		dst = binary.AppendUvarint(dst, m.index)
	}
	return dst
}

// readCursor parses the plaintext of a cursor. It accepts only the exact encoding of [cursor.append].
func readCursor(body []byte) (*cursor, error) {
	c := &cursor{}
	if len(body) < 1+len(c.fingerprint) || body[0] != cursorFormat {
		return nil, errCursor
	}
	body = body[1+copy(c.fingerprint[:], body[1:]):]
	for len(body) > 0 {
		var pair [2]uint64
		for i := range pair {
			value, n := binary.Uvarint(body)
			if n <= 0 || n > 1 && body[n-1] == 0 { // truncated, too large, or not minimal
				return nil, errCursor
			}
			pair[i], body = value, body[n:]
		}
		if pair[0] > 1<<32-1 {
			return nil, errCursor
		}
		c.marks = append(c.marks, mark{uint32(pair[0]), pair[1]})
	}
	return c, nil
}

package opaque

import (
	"encoding/binary"
	"slices"

	"cloakroom"
	"cloakroom/internal/problem"
	"cloakroom/node/internal/api"
)

// This file encrypts the Cloakroom-Index header: the log position of a write in each of its shards. A reader
// sends the header back to see that write. The header reveals nothing about shards, the volume of writes or
// the writer, and cannot be forged. Any node of the cluster can decrypt it.
//
// Plaintext of format 1, encrypted as package opaque describes: format (1 byte), then shard, generation and index
// of each entry (uvarints), shards strictly ascending.

const indexFormat = 1

// indexKind holds the key contexts for Cloakroom-Index.
var indexKind = Kind{"index/tag", "index/stream"}

// errIndex is the error for every index that this cluster did not issue.
var errIndex = problem.Malformed("header Cloakroom-Index is not one that this cluster gave out")

// SetReplyIndex sets the Cloakroom-Index of the reply to at, which has one entry for each shard that was
// written. It sorts at in place.
func (o Codec) SetReplyIndex(req *api.WriteRequest, at []cloakroom.Index) {
	if len(at) > 0 {
		slices.SortFunc(at, func(a, b cloakroom.Index) int { return int(a.Shard) - int(b.Shard) })
		req.ReplyIndex = o.EncryptIndex(req.ReplyIndex[:0], at)
	}
}

// EncryptIndex appends the encrypted form of at to dst. at must be in ascending order of shards.
func (o Codec) EncryptIndex(dst []byte, at []cloakroom.Index) []byte {
	text := writeIndex(make([]byte, TagBytes, TagBytes+1+len(at)*8), at)
	return o.Encrypt(dst, indexKind, text)
}

// DecryptIndex decrypts a Cloakroom-Index header, which may be empty, and appends its entries to dst. If this
// cluster did not issue the header, it returns dst unchanged and [cloakroom.ErrMalformed].
func (o Codec) DecryptIndex(dst []cloakroom.Index, header []byte) ([]cloakroom.Index, error) {
	if len(header) == 0 {
		return dst, nil
	}
	body := o.Decrypt(indexKind, header)
	if body == nil {
		return dst, errIndex
	}
	return readIndex(dst, body)
}

// writeIndex appends the plaintext of at to dst.
func writeIndex(dst []byte, at []cloakroom.Index) []byte {
	dst = append(dst, indexFormat)
	for _, x := range at {
		dst = binary.AppendUvarint(dst, uint64(x.Shard))
		dst = binary.AppendUvarint(dst, uint64(x.Generation))
		dst = binary.AppendUvarint(dst, x.Index)
	}
	return dst
}

// readIndex appends the entries of a plaintext to dst. It accepts only the exact encoding of writeIndex.
func readIndex(dst []cloakroom.Index, body []byte) ([]cloakroom.Index, error) {
	start := len(dst)
	if len(body) < 2 || body[0] != indexFormat {
		return dst, errIndex
	}
	for body = body[1:]; len(body) > 0; {
		var entry [3]uint64
		for i := range entry {
			value, n := binary.Uvarint(body)
			if n <= 0 || n > 1 && body[n-1] == 0 { // truncated, too large, or not minimal
				return dst[:start], errIndex
			}
			entry[i], body = value, body[n:]
		}
		if entry[0] >= cloakroom.MaxShards || entry[1] > 1<<32-1 ||
			len(dst) > start && dst[len(dst)-1].Shard >= cloakroom.ShardID(entry[0]) {
			return dst[:start], errIndex
		}
		dst = append(dst, cloakroom.Index{
			Shard: cloakroom.ShardID(entry[0]), Generation: uint32(entry[1]), Index: entry[2]})
	}
	return dst, nil
}

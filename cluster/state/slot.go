package state

import (
	"encoding/binary"

	"cloakroom"
)

// A slot holds a token and its record. The token's last byte is left out, since it is the tag in the
// bucket. Slots come in size classes. If a slot is longer than its content, its index entry has the
// padded flag, and the end of the slot holds the length of the padding.
//
//	offset  size  content
//	0       15    the token's first 15 bytes
//	15      …     record; of a field: the number of its head (heads.go), then the rest
//	        …     [padding of p bytes: zeros, then p in the last byte;
//	              from p = 255 on, p in two bytes (big-endian) before a last byte 255]
const slotHead = 15

// fillSlot writes a token and the parts of a record into a slot. It returns padded if space is left over.
func fillSlot(slot []byte, token *cloakroom.RecordToken, parts ...[]byte) flags {
	n := copy(slot, token[:slotHead])
	for _, part := range parts {
		n += copy(slot[n:], part)
	}
	pad := len(slot) - n
	if pad == 0 {
		return 0
	}
	clear(slot[n:])
	if pad < 255 {
		slot[len(slot)-1] = byte(pad)
		return padded
	}
	slot[len(slot)-1] = 255
	binary.BigEndian.PutUint16(slot[len(slot)-3:], uint16(pad))
	return padded
}

// slotRecord returns the bytes between a slot's token and its padding. For a field, use [heads.record].
func slotRecord(slot []byte, m flags) []byte {
	if m&padded == 0 {
		return slot[slotHead:]
	}
	pad := int(slot[len(slot)-1])
	if pad == 255 {
		pad = int(binary.BigEndian.Uint16(slot[len(slot)-3:]))
	}
	return slot[slotHead : len(slot)-pad]
}

// slotHolds reports whether the slot belongs to the token, assuming that the tags are equal. It
// compares the 15 bytes with two loads that overlap by one byte.
func slotHolds(slot []byte, token *cloakroom.RecordToken) bool {
	_ = slot[slotHead]
	return binary.LittleEndian.Uint64(slot[0:8]) == binary.LittleEndian.Uint64(token[0:8]) &&
		binary.LittleEndian.Uint64(slot[7:15]) == binary.LittleEndian.Uint64(token[7:15])
}

// slotToken returns the token of a slot, given the tag from its bucket.
func slotToken(slot []byte, tag byte) (token cloakroom.RecordToken) {
	readToken(&token, slot, tag)
	return token
}

// readToken is like slotToken but writes into token. It stores the same two words that [hashToken]
// loads, because a load that spans several recent stores has to wait for all of them.
func readToken(token *cloakroom.RecordToken, slot []byte, tag byte) {
	binary.LittleEndian.PutUint64(token[0:8], binary.LittleEndian.Uint64(slot[0:8]))
	binary.LittleEndian.PutUint64(token[8:16], binary.LittleEndian.Uint64(slot[7:15])>>8|uint64(tag)<<56)
}

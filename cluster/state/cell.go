package state

import (
	"encoding/binary"

	"cloakroom"
)

// A cell holds a token and its record. The token's last byte is left out, since it is the tag in the
// bucket. Cells come in size classes. If a cell is longer than its content, its index entry has the
// padded flag, and the end of the cell holds the length of the padding.
//
//	offset  size  content
//	0       15    the token's first 15 bytes
//	15      …     record; of a field: the number of its head (heads.go), then the rest
//	        …     [padding of p bytes: zeros, then p in the last byte;
//	              from p = 255 on, p in two bytes (big-endian) before a last byte 255]
const cellHead = 15

// fillCell writes a token and the parts of a record into a cell. It returns padded if space is left over.
func fillCell(cell []byte, token *cloakroom.RecordToken, parts ...[]byte) flags {
	n := copy(cell, token[:cellHead])
	for _, part := range parts {
		n += copy(cell[n:], part)
	}
	pad := len(cell) - n
	if pad == 0 {
		return 0
	}
	clear(cell[n:])
	if pad < 255 {
		cell[len(cell)-1] = byte(pad)
		return padded
	}
	cell[len(cell)-1] = 255
	binary.BigEndian.PutUint16(cell[len(cell)-3:], uint16(pad))
	return padded
}

// cellRecord returns the bytes between a cell's token and its padding. For a field, use [heads.record].
func cellRecord(cell []byte, m flags) []byte {
	if m&padded == 0 {
		return cell[cellHead:]
	}
	pad := int(cell[len(cell)-1])
	if pad == 255 {
		pad = int(binary.BigEndian.Uint16(cell[len(cell)-3:]))
	}
	return cell[cellHead : len(cell)-pad]
}

// cellHolds reports whether the cell belongs to the token, assuming that the tags are equal. It
// compares the 15 bytes with two loads that overlap by one byte.
func cellHolds(cell []byte, token *cloakroom.RecordToken) bool {
	_ = cell[cellHead]
	return binary.LittleEndian.Uint64(cell[0:8]) == binary.LittleEndian.Uint64(token[0:8]) &&
		binary.LittleEndian.Uint64(cell[7:15]) == binary.LittleEndian.Uint64(token[7:15])
}

// cellToken returns the token of a cell, given the tag from its bucket.
func cellToken(cell []byte, tag byte) (token cloakroom.RecordToken) {
	readToken(&token, cell, tag)
	return token
}

// readToken is like cellToken but writes into token. It stores the same two words that [hashToken]
// loads, because a load that spans several recent stores has to wait for all of them.
func readToken(token *cloakroom.RecordToken, cell []byte, tag byte) {
	binary.LittleEndian.PutUint64(token[0:8], binary.LittleEndian.Uint64(cell[0:8]))
	binary.LittleEndian.PutUint64(token[8:16], binary.LittleEndian.Uint64(cell[7:15])>>8|uint64(tag)<<56)
}

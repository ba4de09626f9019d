package state

import (
	"encoding/binary"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/feature"
)

// Formats 2 and 3 of the state stream. A shard writes format 3 once it has a cluster level.
// docs/reference/storage-format.md#a-shard has the table of their bytes.
const (
	streamMagic  = "CLKSTATE"
	streamFormat = 2
	levelFormat  = 3
	headerBytes  = 90
	levelBytes   = 8
	recordHead   = 16 + 4
	subjectBit   = 1 << 31
)

// header holds the fields that precede the records in a stream.
type header struct {
	applied    uint64
	hash       [32]byte
	time       uint64
	schema     uint32
	records    uint64
	living     uint64
	erased     uint64
	superseded uint32
	level      uint32
	lowest     cloakroom.Epoch
}

// header returns the header of the present state; the caller holds mu.
func (m *Machine) header() header {
	return header{
		applied:    m.applied,
		hash:       m.hash,
		time:       m.time,
		schema:     m.schema,
		records:    uint64(m.index.count),
		living:     uint64(m.counts.living),
		erased:     uint64(m.counts.erased),
		superseded: uint32(len(m.superseded.writes)),
		level:      m.level,
		lowest:     m.lowest,
	}
}

func (h *header) append(dst []byte) []byte {
	format := uint16(streamFormat)
	if feature.Level(h.level).ShardLevels() {
		format = levelFormat
	}
	dst = binary.BigEndian.AppendUint16(append(dst, streamMagic...), format)
	dst = binary.BigEndian.AppendUint64(dst, h.applied)
	dst = append(dst, h.hash[:]...)
	dst = binary.BigEndian.AppendUint64(dst, h.time)
	dst = binary.BigEndian.AppendUint32(dst, h.schema)
	dst = binary.BigEndian.AppendUint64(dst, h.records)
	dst = binary.BigEndian.AppendUint64(dst, h.living)
	dst = binary.BigEndian.AppendUint64(dst, h.erased)
	dst = binary.BigEndian.AppendUint32(dst, h.superseded)
	if feature.Level(h.level).ShardLevels() {
		dst = binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, h.level), uint32(h.lowest))
	}
	return dst
}

// hasLevel reports whether the bytes for [header.decodeLevel] follow a header.
func hasLevel(b *[headerBytes]byte) bool { return binary.BigEndian.Uint16(b[8:]) == levelFormat }

// decodeLevel decodes the fields that format 3 adds to the header.
func (h *header) decodeLevel(b *[levelBytes]byte) (ok bool) {
	h.level, h.lowest = binary.BigEndian.Uint32(b[:]), cloakroom.Epoch(binary.BigEndian.Uint16(b[6:]))
	return h.level >= command.FirstLevel && h.level <= command.LastLevel && binary.BigEndian.Uint16(b[4:]) == 0
}

// decodeHeader decodes a header. It rejects unknown formats and impossible counts.
func decodeHeader(b *[headerBytes]byte) (h header, ok bool) {
	if string(b[:8]) != streamMagic || binary.BigEndian.Uint16(b[8:]) != streamFormat && !hasLevel(b) {
		return header{}, false
	}
	h.applied = binary.BigEndian.Uint64(b[10:])
	copy(h.hash[:], b[18:])
	h.time = binary.BigEndian.Uint64(b[50:])
	h.schema = binary.BigEndian.Uint32(b[58:])
	h.records = binary.BigEndian.Uint64(b[62:])
	h.living = binary.BigEndian.Uint64(b[70:])
	h.erased = binary.BigEndian.Uint64(b[78:])
	h.superseded = binary.BigEndian.Uint32(b[86:])
	return h, h.living <= h.records && h.erased <= h.records-h.living && h.superseded <= maxSuperseded
}

// appendRecordHead appends the token, subject bit and length that precede a record in the stream.
func appendRecordHead(dst []byte, token *cloakroom.RecordToken, length int, m flags) []byte {
	n := uint32(length)
	if m&subject != 0 {
		n |= subjectBit
	}
	dst = append(dst, token[:]...)
	return binary.BigEndian.AppendUint32(dst, n)
}

// decodeRecordHead is the inverse of appendRecordHead. It rejects lengths that no command can produce.
func decodeRecordHead(b *[recordHead]byte) (token cloakroom.RecordToken, length int, m flags, ok bool) {
	token = cloakroom.RecordToken(b[:16])
	n := binary.BigEndian.Uint32(b[16:])
	limit := uint32(command.MaxRecordBytes)
	if n&subjectBit != 0 {
		m, n, limit = subject, n&^subjectBit, command.MaxSubjectRecord
	}
	return token, int(n), m, n > 0 && n <= limit
}

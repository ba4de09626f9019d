package wal

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom/internal/checksum"
)

// A record is an entry in a segment. It begins at a multiple of 8:
//
//	offset  bytes  what (little endian)
//	0       4      magic "ckrc"
//	4       4      length of data
//	8       4      length of extensions
//	12      1      raft.LogType
//	13      3      zero
//	16      8      index
//	24      8      term
//	32      8      appended at, unix nanoseconds
//	40      8      index of the first entry of the same write
//	48      16     first half of SHA-256 over the segment's checksum, bytes 0 to
//	               47 and bytes 64 to the end; signed in a signed segment
//	64      …      data, extensions, zeros up to a multiple of 8
//
// Zeros follow the last record of a segment.
type record struct {
	raft.Log
	first uint64 // index of the first entry of the same write
}

const (
	recordMagic  = "ckrc"
	recordHeader = 64
	// maxEntry limits the lengths in a record's header, so that a damaged length is rejected early.
	// Real entries are under 1 MiB.
	maxEntry = 64 << 20
)

var errRecord = errors.New("no record")

func padded(n int) int { return (n + 7) &^ 7 }

// recordSize returns how many bytes an entry takes.
func recordSize(log *raft.Log) int {
	return recordHeader + padded(len(log.Data)+len(log.Extensions))
}

// appendRecord appends the record of an entry to dst. first is the first index of the same write.
func (g *segment) appendRecord(dst []byte, log *raft.Log, first uint64) []byte {
	at := len(dst)
	dst = append(dst, recordMagic...)
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(log.Data)))
	dst = binary.LittleEndian.AppendUint32(dst, uint32(len(log.Extensions)))
	dst = append(dst, byte(log.Type), 0, 0, 0)
	dst = binary.LittleEndian.AppendUint64(dst, log.Index)
	dst = binary.LittleEndian.AppendUint64(dst, log.Term)
	dst = binary.LittleEndian.AppendUint64(dst, uint64(nanos(log.AppendedAt)))
	dst = binary.LittleEndian.AppendUint64(dst, first)
	dst = append(dst, make([]byte, 16)...)
	dst = append(dst, log.Data...)
	dst = append(dst, log.Extensions...)
	for (len(dst)-at)%8 != 0 {
		dst = append(dst, 0)
	}
	copy(dst[at+48:], g.recordSum(dst[at:]))
	return dst
}

func (g *segment) recordSum(rec []byte) []byte {
	h := checksum.New()
	h.Write(g.sum[:])
	h.Write(rec[:48])
	h.Write(rec[recordHeader:])
	sum := g.sign.apply([sha256.Size]byte(h.Sum(nil)))
	return sum[:16]
}

// decodeRecord decodes and verifies the record at the beginning of b, and returns it with its size.
// The record shares memory with b.
func (g *segment) decodeRecord(b []byte) (r record, size int, err error) {
	return decodeRecordIf(b, g.hasValidSum)
}

func (g *segment) hasValidSum(rec []byte) bool {
	return string(rec[48:recordHeader]) == string(g.recordSum(rec))
}

// decodeRecordIf is decodeRecord with another check of the record's bytes.
func decodeRecordIf(b []byte, valid func(rec []byte) bool) (r record, size int, err error) {
	if len(b) < recordHeader || string(b[:4]) != recordMagic {
		return r, 0, errRecord
	}
	data, ext := binary.LittleEndian.Uint32(b[4:]), binary.LittleEndian.Uint32(b[8:])
	if data > maxEntry || ext > maxEntry {
		return r, 0, errRecord
	}
	size = recordHeader + padded(int(data)+int(ext))
	if size > len(b) || !valid(b[:size]) {
		return r, 0, errRecord
	}
	body := b[recordHeader:size]
	r.Type = raft.LogType(b[12])
	r.Index = binary.LittleEndian.Uint64(b[16:])
	r.Term = binary.LittleEndian.Uint64(b[24:])
	r.AppendedAt = fromNanos(int64(binary.LittleEndian.Uint64(b[32:])))
	r.first = binary.LittleEndian.Uint64(b[40:])
	r.Data, r.Extensions = body[:data:data], body[data:data+ext:data+ext]
	if !allZero(b[13:16]) || !allZero(body[data+ext:]) || r.Index == 0 || r.first == 0 || r.first > r.Index {
		return r, 0, errRecord
	}
	return r, size, nil
}

// nanos returns t in unix nanoseconds, or 0 for the zero time, whose UnixNano is undefined.
func nanos(t time.Time) int64 {
	if t.IsZero() {
		return 0
	}
	return t.UnixNano()
}

func fromNanos(n int64) time.Time {
	if n == 0 {
		return time.Time{}
	}
	return time.Unix(0, n)
}

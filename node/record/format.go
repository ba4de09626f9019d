package record

import (
	"encoding/binary"
	"errors"
	"time"

	"cloakroom"
)

// Record format 1. docs/reference/storage-format.md#a-record has the table of its bytes.
// A subject with one 25-byte name and no expiry has a record of
// 9 + 12 + 32 + 16 = 69 bytes.
const (
	format1 = 1

	flagDays    = 1 << 0
	flagSeconds = 1 << 1
	flagsMask   = 0x0f

	fixedHeader = 9
	nonceBytes  = 12
	tagBytes    = 16
	lengthBytes = 2

	// MaxHeaderBytes is the longest header, with expiry and dates.
	MaxHeaderBytes = fixedHeader + 3*4
	// MaxRecordBytes is the length of the longest record.
	MaxRecordBytes = MaxHeaderBytes + nonceBytes + maxPaddedLen + tagBytes
	minRecordBytes = fixedHeader + nonceBytes + minPaddedLen + tagBytes

	minPaddedLen = 16
	maxPaddedLen = 64 << 10

	recordADBytes = 16 + 16 + 2 // cluster id, token and field number, which follow the header
)

// ErrRecord is the error for any record that cannot be decrypted: it is damaged, has an unknown
// format, or belongs to another cluster, token or field. The error does not say which, because an
// attacker who can choose records could learn from the difference.
var ErrRecord = errors.New("encrypted record cannot be opened")

// Header is the unencrypted start of a record.
type Header struct {
	Epoch   cloakroom.Epoch
	Sealing cloakroom.SealingNumber
	Domain  cloakroom.Domain
	Expiry  uint32 // Unix seconds, 0 when the record does not expire
	Fine    bool   // the expiry counts seconds rather than whole days

	// Collected is when the field first got a value, and Written is when it was last written, in Unix
	// seconds. 0 means unknown. Show only the day in UTC, because the record may store no more than that.
	Collected, Written uint32
}

// day0 is 2000-01-01T00:00:00Z in Unix seconds. Day numbers count UTC days from it.
const (
	day0          = 946_684_800
	secondsPerDay = uint32(24 * time.Hour / time.Second)
)

// dayNumber converts Unix seconds to days since day0. It rounds down, so that a record never lives
// longer than requested.
func dayNumber(expiry uint32) (days uint16) {
	if expiry <= day0 {
		return 0
	}
	return uint16((expiry - day0) / secondsPerDay)
}

// paddedLen returns the length of the plaintext for a value of n bytes, with length field and padding.
func paddedLen(n int) int {
	n += lengthBytes
	switch {
	case n <= minPaddedLen:
		return minPaddedLen
	case n <= 2*minPaddedLen:
		return 2 * minPaddedLen
	}
	return (n + 63) &^ 63
}

// isPaddedLen reports whether a plaintext can have n bytes. One comparison covers both 16 and 32:
// a resolve meets these lengths in random order, so a branch between them would often be mispredicted.
func isPaddedLen(n int) bool {
	return (n-minPaddedLen)&^minPaddedLen == 0 || n > 0 && n%64 == 0 && n <= maxPaddedLen
}

// SealedSize returns the length of a record without dates, for a value of n bytes and the given expiry.
func SealedSize(n int, expiry uint32, fine bool) int {
	return headerSize(expiry, fine) + nonceBytes + paddedLen(n) + tagBytes
}

func headerSize(expiry uint32, fine bool) int {
	switch {
	case expiry == 0:
		return fixedHeader
	case fine:
		return fixedHeader + 4
	}
	return fixedHeader + 2
}

// append writes the header to dst.
func (h *Header) append(dst []byte) []byte {
	first := h.format() << 4
	switch {
	case h.Expiry == 0:
	case h.Fine:
		first |= flagSeconds
	default:
		first |= flagDays
	}
	dst = append(dst, first)
	dst = binary.BigEndian.AppendUint16(dst, uint16(h.Epoch))
	dst = binary.BigEndian.AppendUint32(dst, uint32(h.Sealing))
	dst = binary.BigEndian.AppendUint16(dst, uint16(h.Domain))
	switch {
	case first&flagSeconds != 0:
		dst = binary.BigEndian.AppendUint32(dst, h.Expiry)
	case first&flagDays != 0:
		dst = binary.BigEndian.AppendUint16(dst, dayNumber(h.Expiry))
	}
	return h.appendDates(dst)
}

// ParseHeader parses the header of a record. It does not decrypt the record, so the header is not
// authenticated. It returns [ErrRecord] if rec cannot be a record of a known format.
func ParseHeader(rec []byte) (h Header, err error) {
	err = h.Parse(rec)
	return h, err
}

// Parse is [ParseHeader] in place. Loops use it, because returning a Header costs more
// than reading it. After an error, h is unchanged.
func (h *Header) Parse(rec []byte) error {
	n := headerLen(rec)
	if n == 0 {
		return ErrRecord
	}
	*h = Header{}
	h.Epoch, h.Sealing = keyOf(rec)
	h.Domain = cloakroom.Domain(binary.BigEndian.Uint16(rec[7:9]))
	dates, width := fixedHeader, 2
	switch rec[0] & flagsMask {
	case flagDays:
		// The largest day number is in 2179, beyond Unix seconds in 32 bits.
		at := day0 + uint64(binary.BigEndian.Uint16(rec[9:11]))*uint64(secondsPerDay)
		h.Expiry = uint32(min(at, 1<<32-1))
		dates += 2
	case flagSeconds:
		h.Expiry, h.Fine = binary.BigEndian.Uint32(rec[9:13]), true
		dates, width = dates+4, 4
	}
	if n > dates {
		h.Written = parseDate(rec[dates : dates+width])
		h.Collected = h.Written
	}
	if n > dates+width {
		h.Collected = parseDate(rec[n-width : n])
	}
	return nil
}

// headerLen returns the length of a record's header, or 0 if rec cannot be a record.
func headerLen(rec []byte) (n int) {
	if len(rec) < minRecordBytes || rec[0]>>4 < format1 || rec[0]>>4 > formatRewritten {
		return 0
	}
	switch dates := int(rec[0]>>4 - format1); rec[0] & flagsMask {
	case 0:
		n = fixedHeader + 2*dates
	case flagDays:
		n = fixedHeader + 2 + 2*dates
	case flagSeconds:
		if binary.BigEndian.Uint32(rec[9:]) == 0 { // "no expiry" is written without the flag
			return 0
		}
		n = fixedHeader + 4 + 4*dates
	default:
		return 0
	}
	if !isPaddedLen(len(rec) - n - nonceBytes - tagBytes) {
		return 0
	}
	return n
}

// keyOf returns the epoch and number of the key that a record is encrypted under.
func keyOf(rec []byte) (cloakroom.Epoch, cloakroom.SealingNumber) {
	return cloakroom.Epoch(binary.BigEndian.Uint16(rec[1:3])), cloakroom.SealingNumber(binary.BigEndian.Uint32(rec[3:7]))
}

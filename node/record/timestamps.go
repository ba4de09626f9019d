package record

import "encoding/binary"

// Formats 2 and 3 record when a value was collected and written. They are format 1 with dates
// between expiry and nonce (docs/reference/storage-format.md#a-record). Records of cluster level 0 lack them.
//
// A date is in days unless the expiry is in seconds, because headers are not encrypted, and equal seconds
// would show which records belong to one person.
const (
	formatCollected = 2
	formatRewritten = 3
)

// format returns the shortest format that holds the header.
func (h *Header) format() byte {
	switch {
	case h.Written == 0:
		return format1
	case h.Collected == h.Written, h.dateBytes() == 2 && dayNumber(h.Collected) == dayNumber(h.Written):
		return formatCollected
	}
	return formatRewritten
}

func (h *Header) dateBytes() int {
	if h.Fine && h.Expiry != 0 {
		return 4
	}
	return 2
}

// SealedSize returns the length of a record with this header and a value of n bytes.
func (h *Header) SealedSize(n int) int {
	return SealedSize(n, h.Expiry, h.Fine) + int(h.format()-format1)*h.dateBytes()
}

func (h *Header) appendDates(dst []byte) []byte {
	dates := [...]uint32{h.Written, h.Collected}
	for _, at := range dates[:h.format()-format1] {
		if h.dateBytes() == 4 {
			dst = binary.BigEndian.AppendUint32(dst, at)
		} else {
			dst = binary.BigEndian.AppendUint16(dst, dayNumber(at))
		}
	}
	return dst
}

// parseDate parses one date. For a day number it returns the day's last second, so that a period
// counted from the date never ends too early.
func parseDate(b []byte) uint32 {
	if len(b) == 4 {
		return binary.BigEndian.Uint32(b)
	}
	days := uint64(binary.BigEndian.Uint16(b))
	if days == 0 {
		return 0
	}
	return uint32(min(day0+(days+1)*uint64(secondsPerDay)-1, 1<<32-1))
}

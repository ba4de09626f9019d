package state

import (
	"bytes"
	"encoding/binary"
	"slices"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/securemem"
)

// Expired appends to dst the tokens of at most limit living subjects whose expiry is at or before now
// (unix seconds). The tokens are in order and greater than after. If Expired appends nothing, no such
// subject is left, and the sweeper starts again from the zero token.
//
// A call scans one segment with expired subjects (about 12,000 entries). It may also scan segments
// whose recorded earliest expiry is out of date, but corrects that, so each is scanned only once.
func (m *Machine) Expired(after cloakroom.RecordToken, now uint32, limit int, dst []cloakroom.RecordToken) []cloakroom.RecordToken {
	start, prefix := len(dst), uint64(binary.BigEndian.Uint32(after[0:4]))
	for len(dst) == start && limit > 0 && prefix <= 1<<32-1 {
		dst, prefix = m.expiredFrom(uint32(prefix), after, now, dst)
	}
	slices.SortFunc(dst[start:], func(a, b cloakroom.RecordToken) int { return bytes.Compare(a[:], b[:]) })
	return dst[:min(len(dst), start+max(limit, 0))]
}

// expiredFrom scans the first segment at or after prefix that may have expired subjects, and appends
// their tokens. It also returns the prefix that follows that segment.
func (m *Machine) expiredFrom(prefix uint32, after cloakroom.RecordToken, now uint32, dst []cloakroom.RecordToken) ([]cloakroom.RecordToken, uint64) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for {
		s := m.index.segment(prefix)
		next := uint64(s.prefix) + 1<<(32-s.depth)
		if e := s.earliest.Load(); e != 0 && e <= now {
			return s.appendExpired(m.slab, after, now, dst), next
		}
		if next > 1<<32-1 {
			return dst, next
		}
		prefix = uint32(next)
	}
}

// appendExpired appends the expired subjects of a segment in no order, and
// corrects the segment's earliest expiry.
func (s *segment) appendExpired(slab *securemem.Slab, after cloakroom.RecordToken, now uint32, dst []cloakroom.RecordToken) []cloakroom.RecordToken {
	earliest := uint32(0)
	for b := range s.buckets {
		b := s.bucket(b)
		for i := range bucketEntries {
			ref, m := b.ref(i), b.flags(i)
			if ref == 0 || m&subject == 0 {
				continue
			}
			cell := slab.Bytes(ref)
			expiry := livingExpiry(cellRecord(cell, m))
			if expiry == 0 {
				continue
			}
			if earliest == 0 || expiry < earliest {
				earliest = expiry
			}
			if token := cellToken(cell, b.tag(i)); expiry <= now && bytes.Compare(token[:], after[:]) > 0 {
				dst = append(dst, token)
			}
		}
	}
	s.earliest.Store(earliest)
	return dst
}

// Living appends to dst the tokens of at most limit living subjects and forwarded handles. The tokens
// are in order and greater than after. If Living appends nothing, none is left. A call scans segments
// until one has such a token.
func (m *Machine) Living(after cloakroom.RecordToken, limit int, dst []cloakroom.RecordToken) []cloakroom.RecordToken {
	var living sorter
	var depth uint8
	prefix := uint64(binary.BigEndian.Uint32(after[0:4]))
	for len(living.entries) == 0 && limit > 0 && prefix <= 1<<32-1 {
		living.entries, depth = m.livingIn(uint32(prefix), after)
		prefix = (prefix>>(32-depth) + 1) << (32 - depth)
	}
	if len(living.entries) == 0 {
		return dst
	}
	sorted := living.sort(depth)[:min(len(living.entries), limit)]
	dst = slices.Grow(dst, len(sorted))
	for i := range sorted {
		dst = append(dst, sorted[i].token)
	}
	return dst
}

// livingIn returns the living subjects and forwards of the segment at prefix, in no order, and the segment's depth.
func (m *Machine) livingIn(prefix uint32, after cloakroom.RecordToken) (living []entry, depth uint8) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	s := m.index.segment(prefix)
	living = make([]entry, 0, s.count/2) // most subjects have a field
	for b := range s.buckets {
		s.prefetchSubjectsAfter(m.slab, b)
		b := s.bucket(b)
		for i := range bucketEntries {
			ref, kind := b.ref(i), b.flags(i)
			if ref == 0 || kind&subject == 0 {
				continue
			}
			cell := m.slab.Bytes(ref)
			token := cellToken(cell, b.tag(i))
			if bytes.Compare(token[:], after[:]) > 0 && isLive(cellRecord(cell, kind)) {
				living = append(living, entry{token: token})
			}
		}
	}
	return living, s.depth
}

// isLive reports whether a record with the subject flag is a living subject or a forward.
func isLive(record []byte) bool {
	if command.IsHandle(record) {
		return command.IsForward(record)
	}
	s := decodeSubject(record)
	return !s.Erased && !s.Secondary
}

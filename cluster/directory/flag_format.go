package directory

import (
	"encoding/base64"
	"encoding/binary"

	"cloakroom"
)

// A snapshot holds the flags in order, as one base64 text. Each flag is, big-endian:
//
//	offset  bytes  what
//	0       2      slot
//	2       16     token
//	18      1      kind
//	19      4      since, unix seconds
//	23      1      length of the rest
//	24      …      purpose; of a link or a block, the first token if it has one; of a scheduled erasure, when it is due
const flagBytes = 24

// IsZero keeps an empty set out of a snapshot, where cluster level 0 would refuse it.
func (s *Flags) IsZero() bool { return s.Len() == 0 }

// MarshalText writes the flags for a snapshot.
func (s *Flags) MarshalText() ([]byte, error) {
	var b []byte
	for f := range s.All() {
		b = binary.BigEndian.AppendUint16(b, uint16(f.Slot))
		b = append(append(b, f.Token[:]...), byte(f.Kind))
		b = binary.BigEndian.AppendUint32(b, f.Since)
		rest := f.Purpose
		if f.First != (ID{}) {
			rest = string(f.First[:])
		} else if f.Due != 0 {
			rest = string(binary.BigEndian.AppendUint32(nil, f.Due))
		}
		b = append(append(b, byte(len(rest))), rest...)
	}
	return base64.StdEncoding.AppendEncode(nil, b), nil
}

// UnmarshalText reads what MarshalText wrote.
func (s *Flags) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil {
		return cloakroom.ErrMalformed
	}
	*s = Flags{}
	var last Flag
	for len(b) > 0 {
		if len(b) < flagBytes || len(b) < flagBytes+int(b[23]) {
			return cloakroom.ErrMalformed
		}
		f := Flag{Slot: cloakroom.Slot(binary.BigEndian.Uint16(b)), Token: ID(b[2:]), Kind: FlagKind(b[18]),
			Since: binary.BigEndian.Uint32(b[19:]), Purpose: string(b[flagBytes:][:b[23]])}
		if (f.Kind == Link || f.Kind == SourceBlock) && len(f.Purpose) == len(f.First) {
			f.First, f.Purpose = ID([]byte(f.Purpose)), ""
		} else if f.Kind == ScheduledErasure && len(f.Purpose) == 4 {
			f.Due, f.Purpose = binary.BigEndian.Uint32([]byte(f.Purpose)), ""
		}
		if !f.valid() || compareFlags(last, f) >= 0 || s.counts[f.Kind] == f.Kind.limit() {
			return cloakroom.ErrMalformed
		}
		if s.pages[f.Slot/pageSlots] == nil {
			s.pages[f.Slot/pageSlots] = new(flagPage)
		}
		s.pages[f.Slot/pageSlots][f.Slot%pageSlots] = append(s.In(f.Slot), f)
		s.counts[f.Kind]++
		last, b = f, b[flagBytes+int(b[23]):]
	}
	return nil
}

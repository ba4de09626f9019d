package directory

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"slices"

	"cloakroom"
)

// A snapshot holds the flags in order, as one base64 text. docs/reference/storage-format.md#the-directory has the
// table of their bytes.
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
		rest := f.rest()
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
		f := Flag{Slot: cloakroom.Slot(binary.BigEndian.Uint16(b)), Token: ID(b[2:]), Kind: FlagKind(b[18]), Since: binary.BigEndian.Uint32(b[19:])}
		rest := b[flagBytes:][:b[23]]
		f.setRest(rest)
		if !f.valid() || !bytes.Equal(f.rest(), rest) || compareFlags(last, f) >= 0 || s.counts[f.Kind] == f.Kind.limit() {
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

// rest returns the bytes of a flag from offset 24 on.
func (f *Flag) rest() []byte {
	b := []byte(f.Purpose)
	if f.Due != 0 {
		b = binary.BigEndian.AppendUint32(b, f.Due)
	}
	if f.Taken || f.By != "" {
		var taken byte
		if f.Taken {
			taken = 1
		}
		return slices.Concat(b, f.First[:], []byte{taken}, []byte(f.By))
	}
	if f.First != (ID{}) {
		b = append(b, f.First[:]...)
	}
	if f.Issuer != 0 {
		b = binary.BigEndian.AppendUint64(b, f.Issuer)
	}
	return b
}

// setRest sets the members that [Flag.rest] writes. It ignores bytes that are left over.
func (f *Flag) setRest(b []byte) {
	if f.Kind == Restriction || f.Kind == Objection {
		f.Purpose = string(b)
		return
	}
	if f.Kind == ScheduledErasure && len(b) >= 4 {
		f.Due, b = binary.BigEndian.Uint32(b), b[4:]
	}
	if len(b) >= len(f.First) {
		f.First, b = ID(b), b[len(f.First):]
	}
	if f.Kind == ScheduledErasure && len(b) > 0 {
		f.Taken = b[0] == 1
		f.By = string(b[1:])
	} else if len(b) >= 8 {
		f.Issuer = binary.BigEndian.Uint64(b)
	}
}

package directory

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"

	"cloakroom"
)

// FlagKind says what a flag forbids. The numbers are stored and never change.
type FlagKind uint8

// The kinds of flags.
const (
	Restriction FlagKind = 1 // the person is not served for the purpose
	Objection   FlagKind = 2 // like Restriction, on another legal ground
	LegalHold   FlagKind = 3 // the person's values are not changed or wiped
	SourceBlock FlagKind = 4 // no new person is stored for the source
	Link        FlagKind = 5 // the record token has the flags of [Flag.First]; since cluster level 2
)

const (
	// AnyPurpose is the purpose of a flag that covers all purposes.
	AnyPurpose = "*"
	// MaxFlags bounds the flags of a cluster. With the longest purposes they take 36 MB of a snapshot.
	MaxFlags = 300_000
	// MaxFlagChanges bounds one [SetFlags].
	MaxFlagChanges = 256
)

// Flag is a decision about one person or source. The directory keeps it, so it outlives
// the loss of a shard.
type Flag struct {
	Slot    cloakroom.Slot `json:"slot"`
	Token   ID             `json:"token"` // record token of the person's subject record, or the source's handle
	Kind    FlagKind       `json:"kind"`
	Since   uint32         `json:"since,omitempty"`   // unix seconds
	Purpose string         `json:"purpose,omitempty"` // purpose of a restriction or an objection
	// First is the token of a person's first pseudonym. A link has one. From level 3 on, so has a block that was
	// placed with the person's erasure.
	First ID `json:"first,omitzero"`
}

func (f *Flag) valid() bool {
	switch {
	case int(f.Slot) >= cloakroom.Slots, f.Kind != SourceBlock && (f.Kind == Link) != (f.First != ID{}):
		return false
	case f.Kind == Restriction, f.Kind == Objection:
		return f.Purpose == AnyPurpose || cloakroom.ValidName(f.Purpose)
	}
	return (f.Kind == LegalHold || f.Kind == SourceBlock || f.Kind == Link) && f.Purpose == ""
}

func compareFlags(a, b Flag) int {
	return cmp.Or(cmp.Compare(a.Slot, b.Slot), bytes.Compare(a.Token[:], b.Token[:]), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Purpose, b.Purpose))
}

// flagPage holds the sorted flags of pageSlots consecutive slots.
type flagPage [pageSlots][]Flag

const pageSlots = 64

// Flags is an immutable set of flags. A change copies one page and one slot, and shares the rest.
type Flags struct {
	pages  [cloakroom.Slots / pageSlots]*flagPage
	counts [Link + 1]int
}

// Count returns the number of flags of a kind.
func (s *Flags) Count(kind FlagKind) int { return s.counts[kind] }

// Counts returns the number of flags by the name of their kind.
func (s *Flags) Counts() map[string]int {
	return map[string]int{"restriction": s.counts[Restriction], "objection": s.counts[Objection], "hold": s.counts[LegalHold], "block": s.counts[SourceBlock]}
}

// Len returns the number of all flags.
func (s *Flags) Len() (n int) {
	for _, count := range s.counts {
		n += count
	}
	return n
}

// In returns the flags of a slot. The caller must not change them.
func (s *Flags) In(slot cloakroom.Slot) []Flag {
	if page := s.pages[slot/pageSlots]; page != nil {
		return page[slot%pageSlots]
	}
	return nil
}

// Of returns the flags that apply to a token, also through a link. It does not allocate, and
// the caller must not change them.
func (s *Flags) Of(slot cloakroom.Slot, token cloakroom.Token) []Flag {
	if s.counts[Link] > 0 {
		token = s.First(slot, token)
	}
	return s.direct(slot, token)
}

// direct returns the flags stored under the token itself, without following a link.
func (s *Flags) direct(slot cloakroom.Slot, token cloakroom.Token) []Flag {
	list := s.In(slot)
	from, _ := slices.BinarySearchFunc(list, token, func(f Flag, t cloakroom.Token) int { return bytes.Compare(f.Token[:], t[:]) })
	to := from
	for to < len(list) && list[to].Token == ID(token) {
		to++
	}
	return list[from:to:to]
}

// Has reports whether a token has a flag of that kind.
func (s *Flags) Has(slot cloakroom.Slot, token cloakroom.Token, kind FlagKind) bool {
	return slices.ContainsFunc(s.Of(slot, token), func(f Flag) bool { return f.Kind == kind })
}

// All yields the flags in order.
func (s *Flags) All() iter.Seq[Flag] {
	return func(yield func(Flag) bool) {
		for slot := range cloakroom.Slot(cloakroom.Slots) {
			for _, f := range s.In(slot) {
				if !yield(f) {
					return
				}
			}
		}
	}
}

// set adds or removes a flag, and reports whether that changed the set.
func (s *Flags) set(f Flag, on bool) bool {
	list := s.In(f.Slot)
	at, there := slices.BinarySearchFunc(list, f, compareFlags)
	if there == on {
		return false
	}
	var page flagPage
	if old := s.pages[f.Slot/pageSlots]; old != nil {
		page = *old
	}
	if on {
		page[f.Slot%pageSlots] = slices.Concat(list[:at], []Flag{f}, list[at:])
		s.counts[f.Kind]++
	} else {
		page[f.Slot%pageSlots] = slices.Concat(list[:at], list[at+1:])
		s.counts[f.Kind]--
	}
	s.pages[f.Slot/pageSlots] = &page
	return true
}

// SetFlags removes the flags in Lift and adds those in Place, all or none. A flag that already exists
// keeps its Since. It needs level 1.
type SetFlags struct {
	Lift  []Flag `json:"lift,omitempty"`
	Place []Flag `json:"place,omitempty"`
}

func setFlags(next *View, cmd *SetFlags) Result {
	if len(cmd.Lift)+len(cmd.Place) > MaxFlagChanges {
		return invalid(fmt.Sprintf("more than %d flags in one command", MaxFlagChanges))
	}
	changed := false
	for i, f := range slices.Concat(cmd.Lift, cmd.Place) {
		if !f.valid() || f.Kind == SourceBlock && f.First != (ID{}) && next.Settings.Level < 3 {
			return invalid("a malformed flag")
		}
		changed = next.Flags.set(f, i >= len(cmd.Lift)) || changed
	}
	for _, f := range slices.Concat(cmd.Lift, cmd.Place) {
		next.Flags.dropUnusedLinks(f.Slot)
	}
	switch {
	case next.Flags.Len() > MaxFlags:
		return Result{Code: Exhausted, Detail: fmt.Sprintf("a cluster keeps at most %d restrictions, objections, holds and blocked sources", MaxFlags)}
	case !changed:
		return already()
	}
	return Result{}
}

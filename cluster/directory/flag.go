package directory

import (
	"bytes"
	"cmp"
	"fmt"
	"iter"
	"slices"

	"cloakroom"
	"cloakroom/internal/feature"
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

	ScheduledErasure FlagKind = 6 // the person is hidden, and is erased at [Flag.Due]; since cluster level 4

	// These record what others have taken from a person who awaited erasure. They forbid nothing, and a record token can have
	// several of each kind. Since cluster level 5. Only releases up to 0.12.0 place them, and later ones lift them.
	TakenSource FlagKind = 7  // the person has lost the source whose handle is [Flag.First]
	FormerOwner FlagKind = 8  // the reverse of a TakenSource: the source was taken from the person [Flag.First]
	Successor   FlagKind = 9  // a source that the person has lost has created the person [Flag.First]
	ValueHolder FlagKind = 10 // the person [Flag.First] has taken a unique value from the person

	lastFlagKind = ValueHolder
)

// OfTakeover reports whether the kind records a takeover.
func (k FlagKind) OfTakeover() bool { return k >= TakenSource && k <= ValueHolder }

const (
	// AnyPurpose is the purpose of a flag that covers all purposes.
	AnyPurpose = "*"
	// MaxFlags bounds the flags of a cluster below level 4. With the longest purposes they take 36 MB of a snapshot.
	MaxFlags = 300_000
	// maxFlagsOfKind bounds each kind from level 4 on, so that objections cannot take the room of holds. All kinds
	// share the links, which therefore get more room.
	maxFlagsOfKind = 2_000_000
	maxLinks       = 10 * maxFlagsOfKind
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
	// First is the record token of a person's first pseudonym. A [Link] always has it. From level 3 on, so has a [SourceBlock]
	// that was placed when that person was erased. From level 5 up to release 0.12.0, a [ScheduledErasure] has it if that
	// person has taken their source back. The kinds of a takeover say what it is for them.
	First ID `json:"first,omitzero"`
	// Due is the end of a scheduled erasure's delay, in unix seconds.
	Due uint32 `json:"due,omitempty"`
	// Taken says that somebody has begun to take a unique value from the person of a scheduled erasure. Since cluster level 11.
	Taken bool `json:"taken,omitempty"`
	// By is the only principal that has asked for a scheduled erasure, and so may cancel it. It is empty if there is no such
	// principal, and always below cluster level 11. No other principal ever gets the name, because a revoked one keeps it.
	By string `json:"by,omitempty"`
	// Issuer is the keyed tag of the issuer of a [TakenSource], or 0 if that is unknown.
	Issuer uint64 `json:"issuer,omitempty"`
}

// OfPair reports whether the flag links two people, as only releases up to 0.12.0 do.
func (f *Flag) OfPair() bool {
	return f.Kind.OfTakeover() || (f.Kind == ScheduledErasure && f.First != ID{})
}

// EraseAt returns when a scheduled erasure is due, in unix seconds. A restore starts the delay again, because
// the erasure may have been cancelled after the backup.
func (v *View) EraseAt(f *Flag) uint32 {
	if v.Restore != nil {
		return max(f.Due, uint32(v.Restore.At/1000)+f.Due-f.Since)
	}
	return f.Due
}

func (f *Flag) valid() bool {
	switch {
	case int(f.Slot) >= cloakroom.Slots, f.Issuer != 0 && f.Kind != TakenSource:
		return false
	case f.Kind == ScheduledErasure || f.Due != 0:
		return f.Kind == ScheduledErasure && f.Due > f.Since && f.Purpose == "" && (f.By == "" || cloakroom.ValidName(f.By))
	case f.Taken, f.By != "":
		return false
	case f.Kind != SourceBlock && (f.Kind == Link || f.Kind.OfTakeover()) != (f.First != ID{}):
		return false
	case f.Kind == Restriction, f.Kind == Objection:
		return f.Purpose == AnyPurpose || cloakroom.ValidName(f.Purpose)
	}
	return (f.Kind == LegalHold || f.Kind == SourceBlock || f.Kind == Link || f.Kind.OfTakeover()) && f.Purpose == ""
}

func compareFlags(a, b Flag) int {
	order := cmp.Or(cmp.Compare(a.Slot, b.Slot), bytes.Compare(a.Token[:], b.Token[:]), cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Purpose, b.Purpose))
	if order == 0 && a.Kind.OfTakeover() {
		return bytes.Compare(a.First[:], b.First[:])
	}
	return order
}

// flagPage holds the sorted flags of pageSlots consecutive slots.
type flagPage [pageSlots][]Flag

const pageSlots = 64

// Flags is an immutable set of flags. A change copies one page and one slot, and shares the rest.
type Flags struct {
	pages  [cloakroom.Slots / pageSlots]*flagPage
	counts [len(flagNames)]int
}

// Count returns the number of flags of a kind.
func (s *Flags) Count(kind FlagKind) int { return s.counts[kind] }

// HasTakeovers reports whether any flag records a takeover.
func (s *Flags) HasTakeovers() bool {
	return slices.Max(s.counts[TakenSource:ValueHolder+1]) > 0
}

// Counts returns the number of flags by the name of their kind, without the records of takeovers.
func (s *Flags) Counts() map[string]int {
	counts := map[string]int{}
	for kind := Restriction; kind <= ScheduledErasure; kind++ {
		counts[flagNames[kind]] = s.counts[kind]
	}
	return counts
}

var flagNames = [...]string{Restriction: "restriction", Objection: "objection", LegalHold: "hold", SourceBlock: "block", Link: "link", ScheduledErasure: "erasure",
	TakenSource: "taken source", FormerOwner: "former owner", Successor: "successor", ValueHolder: "value holder"}

// Fullest returns the name, number and limit of the kind of flag that is nearest to its limit. Below level 4 all share one limit.
func (s *Flags) Fullest(level uint32) (what string, count, limit int) {
	if !feature.Level(level).FlagLimitsByKind() {
		return "restrictions, objections, holds and blocked sources", s.Len(), MaxFlags
	}
	fullest := Restriction
	for kind := Objection; kind <= lastFlagKind; kind++ {
		if s.counts[kind]*fullest.limit() > s.counts[fullest]*kind.limit() {
			fullest = kind
		}
	}
	return "flags of the kind " + flagNames[fullest], s.counts[fullest], fullest.limit()
}

func (k FlagKind) limit() int {
	if k == Link {
		return maxLinks
	}
	return maxFlagsOfKind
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
func (s *Flags) Of(slot cloakroom.Slot, token cloakroom.RecordToken) []Flag {
	if s.counts[Link] > 0 {
		token = s.First(slot, token)
	}
	return s.direct(slot, token)
}

// direct returns the flags stored under the token itself, without following a link.
func (s *Flags) direct(slot cloakroom.Slot, token cloakroom.RecordToken) []Flag {
	list := s.In(slot)
	from, _ := slices.BinarySearchFunc(list, token, func(f Flag, t cloakroom.RecordToken) int { return bytes.Compare(f.Token[:], t[:]) })
	to := from
	for to < len(list) && list[to].Token == ID(token) {
		to++
	}
	return list[from:to:to]
}

// Has reports whether a token has a flag of that kind.
func (s *Flags) Has(slot cloakroom.Slot, token cloakroom.RecordToken, kind FlagKind) bool {
	return s.Get(slot, token, kind) != nil
}

// Get returns a token's first flag of that kind, or nil. The caller must not change it.
func (s *Flags) Get(slot cloakroom.Slot, token cloakroom.RecordToken, kind FlagKind) *Flag {
	if s.counts[kind] == 0 {
		return nil
	}
	return firstOfKind(s.Of(slot, token), kind)
}

func firstOfKind(list []Flag, kind FlagKind) *Flag {
	for i := range list {
		if list[i].Kind == kind {
			return &list[i]
		}
	}
	return nil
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

// stored returns the flag that has the place of f in the set, or the zero flag.
func (s *Flags) stored(f Flag) Flag {
	list := s.In(f.Slot)
	if at, there := slices.BinarySearchFunc(list, f, compareFlags); there {
		return list[at]
	}
	return Flag{}
}

// place adds a flag, and reports whether that changed the set. An erasure that a second principal asks for loses its [Flag.By].
func (s *Flags) place(f Flag) bool {
	if old := s.stored(f); old.By != "" && old.By != f.By {
		s.set(old, false)
		f = old
		f.By = ""
	}
	return s.set(f, true)
}

// SetFlags removes the flags in Lift and adds those in Place, all or none. A flag that already exists
// keeps its times. It needs level 1.
type SetFlags struct {
	Lift  []Flag `json:"lift,omitempty"`
	Place []Flag `json:"place,omitempty"`
	// IfUnchanged refuses the command with [Conflict] unless each flag in Lift is stored exactly as given. It needs level 11.
	IfUnchanged bool `json:"if_unchanged,omitempty"`
}

func setFlags(next *View, cmd *SetFlags) Result {
	if len(cmd.Lift)+len(cmd.Place) > MaxFlagChanges {
		return invalid(fmt.Sprintf("more than %d flags in one command", MaxFlagChanges))
	}
	if cmd.IfUnchanged && slices.ContainsFunc(cmd.Lift, func(f Flag) bool { return !f.valid() || next.Flags.stored(f) != f }) {
		return conflict("a flag has changed since it was read")
	}
	changed := false
	for i, f := range slices.Concat(cmd.Lift, cmd.Place) {
		if has := next.Features(); !f.valid() || f.First != (ID{}) && (f.Kind == SourceBlock && !has.BlockOwners() || f.Kind == ScheduledErasure && !has.TakeBack()) {
			return invalid("a malformed flag")
		}
		if i < len(cmd.Lift) {
			changed = next.Flags.set(f, false) || changed
		} else {
			changed = next.Flags.place(f) || changed
		}
	}
	for _, f := range slices.Concat(cmd.Lift, cmd.Place) {
		next.Flags.dropUnusedLinks(f.Slot)
	}
	switch what, count, limit := next.Flags.Fullest(next.Settings.Level); {
	case count > limit:
		return Result{Code: Exhausted, Detail: fmt.Sprintf("a cluster keeps at most %d %s", limit, what)}
	case !changed:
		return already()
	}
	return Result{}
}

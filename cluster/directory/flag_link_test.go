package directory

import (
	"bytes"
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/internal/test/golden"
)

func TestALinkSharesFlagsAndEndsWithThem(t *testing.T) {
	first, secondary, other := cloakroom.RecordToken{1}, cloakroom.RecordToken{2}, cloakroom.RecordToken{3}
	hold := Flag{Slot: 7, Token: ID(first), Kind: LegalHold}
	link := func(token cloakroom.RecordToken) Flag {
		return Flag{Slot: 7, Token: ID(token), Kind: Link, First: ID(first)}
	}
	place := &Command{SetFlags: &SetFlags{Place: []Flag{hold, link(secondary), link(other)}}}
	l := newFeeder(t)
	raise := func(level uint32) {
		l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: level, Incarnations: l.Load().ActiveIncarnations()}})
	}
	raise(1)
	l.want(Invalid, place)
	l.want(Invalid, &Command{SetFlags: &SetFlags{Place: []Flag{{Slot: 7, Token: ID(secondary), Kind: Link}}}})
	raise(2)
	l.want(Done, place)
	snapshot := image(t, l.Machine)
	golden.Check(t, "testdata/snapshot-2-links.golden", snapshot)
	golden.Seed(t, "FuzzRestore", "links", snapshot)
	back := New()
	if err := back.Restore(bytes.NewReader(snapshot)); err != nil {
		t.Fatal(err)
	}
	flags := &back.Load().Flags
	if !flags.Has(7, secondary, LegalHold) || !slices.Equal(flags.Linked(7, secondary), []cloakroom.RecordToken{first, other}) {
		t.Errorf("the secondary pseudonym has %v, and is linked to %v", flags.Of(7, secondary), flags.Linked(7, secondary))
	}
	l.want(Done, &Command{SetFlags: &SetFlags{Lift: []Flag{hold}}})
	l.do(&Command{SetFlags: &SetFlags{Place: []Flag{link(secondary)}}}) // it comes late
	if got := l.Load().Flags.Len(); got != 0 {
		t.Errorf("%d links are left without a flag", got)
	}
}

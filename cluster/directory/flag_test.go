package directory

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"reflect"
	"testing"

	"cloakroom"
)

func TestFlagsChangeNoOlderViewAndKeepTheirFormat(t *testing.T) {
	hold := Flag{Slot: 4095, Token: ID{1}, Kind: LegalHold, Since: 7}
	objection := Flag{Slot: 4095, Token: ID{1}, Kind: Objection, Since: 8, Purpose: "ads"}
	var old View
	setFlags(&old, &SetFlags{Place: []Flag{hold, objection}})
	next := old
	hold.Since = 9
	if got := setFlags(&next, &SetFlags{Place: []Flag{hold}}).Code; got != Already {
		t.Errorf("placing a flag again: got code %d", got)
	}
	setFlags(&next, &SetFlags{Lift: []Flag{hold}})
	if !old.Flags.Has(4095, cloakroom.RecordToken{1}, LegalHold) || next.Flags.Has(4095, cloakroom.RecordToken{1}, LegalHold) || next.Flags.Len() != 1 {
		t.Error("want the hold in the old view only")
	}
	const golden = "D/8BAAAAAAAAAAAAAAAAAAAAAgAAAAgDYWRzD/8BAAAAAAAAAAAAAAAAAAAAAwAAAAcA"
	if got, _ := old.Flags.MarshalText(); string(got) != golden {
		t.Errorf("got %s, want %s", got, golden)
	}
	var read View
	if text, _ := json.Marshal(&old); json.Unmarshal(text, &read) != nil || !reflect.DeepEqual(read.Flags, old.Flags) {
		t.Error("the flags of a snapshot differ")
	}
	for _, bad := range []string{golden[:32], golden[:40], golden + golden, "/" + golden[1:], "?"} {
		if read.Flags.UnmarshalText([]byte(bad)) == nil {
			t.Errorf("%s was accepted", bad)
		}
	}
}

func TestBadFlagsAreRefused(t *testing.T) {
	for _, f := range []Flag{{}, {Kind: 5}, {Kind: Restriction}, {Kind: LegalHold, Purpose: "ads"}, {Kind: LegalHold, Slot: 4096}} {
		if got := setFlags(new(View), &SetFlags{Place: []Flag{f}}).Code; got != Invalid {
			t.Errorf("%+v: got code %d", f, got)
		}
	}
	var v View
	v.Flags.counts[Objection] = MaxFlags - 1
	for i, want := range []Code{Done, Exhausted} {
		f := Flag{Kind: SourceBlock}
		binary.BigEndian.PutUint16(f.Token[:], uint16(i))
		if got := setFlags(&v, &SetFlags{Place: []Flag{f}}).Code; got != want {
			t.Errorf("near the limit: got code %d, want %d", got, want)
		}
	}
	if (&Command{SetFlags: &SetFlags{}}).needsLevel() != 1 {
		t.Error("level 0 takes flags")
	}
}

func TestABlockNamesItsPersonFromLevel3On(t *testing.T) {
	block := &Command{SetFlags: &SetFlags{Place: []Flag{{Slot: 1, Token: ID{1}, Kind: SourceBlock, First: ID{2}}}}}
	atLevel(t, 2, false).want(Invalid, block)
	l, back := atLevel(t, 3, false), New()
	l.want(Done, block)
	if err := back.Restore(bytes.NewReader(image(t, l.Machine))); err != nil || back.Load().Flags.In(1)[0] != block.SetFlags.Place[0] {
		t.Errorf("after a snapshot: %v", err)
	}
}

func TestObjectionsLeaveRoomForOtherFlagsFromLevel4On(t *testing.T) {
	v := View{Settings: Settings{Level: 4}}
	v.Flags.counts[Objection] = maxFlagsOfKind
	others := []Flag{{Kind: LegalHold}, {Kind: Restriction, Purpose: "*"}, {Kind: SourceBlock}, {Kind: ScheduledErasure, Due: 1}}
	if got := setFlags(&v, &SetFlags{Place: others}); got.Code != Done {
		t.Errorf("got %+v", got)
	}
	if got := setFlags(&v, &SetFlags{Place: []Flag{{Kind: Objection, Purpose: "*"}}}); got.Code != Exhausted {
		t.Errorf("one more objection: got %+v", got)
	}
}

func TestAScheduledErasureKeepsItsFormat(t *testing.T) {
	flag := Flag{Slot: 1, Token: ID{1}, Kind: ScheduledErasure, Since: 2, Due: 3}
	place := &Command{SetFlags: &SetFlags{Place: []Flag{flag}}}
	l := atLevel(t, 4, false)
	l.want(Done, place)
	text, _ := l.Load().Flags.MarshalText()
	var back Flags
	if err := back.UnmarshalText(text); err != nil || back.In(1)[0] != flag || string(text) != "AAEBAAAAAAAAAAAAAAAAAAAABgAAAAIEAAAAAw==" || place.needsLevel() != 4 {
		t.Errorf("got %s, %v", text, err)
	}
	for _, bad := range []Flag{{Kind: ScheduledErasure}, {Kind: LegalHold, Due: 1}, {Kind: ScheduledErasure, Due: 1, Purpose: "*"}} {
		l.want(Invalid, &Command{SetFlags: &SetFlags{Place: []Flag{bad}}})
	}
}

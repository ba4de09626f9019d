package state

import (
	"bytes"
	"fmt"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
)

// under returns a record of an epoch. text makes its tag.
func under(epoch byte, text string) string {
	return fmt.Sprintf("\x10\x00%c%34s%16s", epoch, "", text+string(rune('0'+epoch)))
}

// rewrapOf returns the command that moves the records to epoch 2.
func rewrapOf(old []command.Field) command.Command {
	c := command.Command{Kind: command.Rewrap}
	for _, f := range old {
		c.Fields = append(c.Fields, command.Field{Token: f.Token, Record: append(command.AppendRewrap(nil, f.Record), under(2, "rewrapped")...)})
	}
	return c
}

func TestARewrapChangesOnlyTheRecordsThatWereRead(t *testing.T) {
	w := &witness{t: t}
	m, err := New(Config{Slab: newSlab(t, 0), Watch: w})
	if err != nil {
		t.Fatal(err)
	}
	w.machine = m
	f := &fixture{Machine: m, t: t}
	forwarded, changed, erased, other := cloakroom.RecordToken{0x61}, cloakroom.RecordToken{0x62}, cloakroom.RecordToken{0x63}, cloakroom.RecordToken{0x64}
	reserved := command.Reservation{Token: cloakroom.RecordToken{0x65}, ID: [16]byte{1, 0, 1}}
	b := bind(one, handle(handleH, under(1, "handle")), secondary(secondaryA, 9, under(1, "secondary")))
	b.Fields = []command.Field{field(name, under(1, "name"))}
	f.do(b)
	f.do(command.Command{Kind: command.Hold, Subject: ada, Value: 1})
	f.do(command.Command{Kind: command.Forward, Links: []command.Link{handle(forwarded, under(1, "forward"))}})
	f.do(reserved.Command(command.Forward))
	f.do(command.Command{Kind: command.Put, Subject: other, Fields: []command.Field{field(changed, under(1, "a")), field(erased, under(1, "b"))}})
	read := f.Below(2, cloakroom.RecordToken{}, 1<<20)
	f.do(command.Command{Kind: command.Merge, Subject: other, Fields: []command.Field{field(changed, under(1, "c")), {Token: erased}}})

	events, person := len(w.got), f.record(ada)
	f.do(rewrapOf(read))
	fresh := under(2, "rewrapped")
	for token, want := range map[cloakroom.RecordToken]string{
		ada: person, name: fresh, handleH: "\x30" + fresh, secondaryA: "\x20\x00\x09" + fresh, forwarded: "\x31" + fresh, changed: under(1, "c"), erased: "",
	} {
		if got := f.record(token); got != want {
			t.Errorf("%x: got %q, want %q", token[0], got, want)
		}
	}
	raise := command.Command{Kind: command.RaiseEpoch, Value: 2}
	if _, left := f.Epochs(2); len(w.got) != events || left != 1 || f.do(raise).Code != command.OldEpoch {
		t.Fatalf("got %d events and %d old records, want 0 and 1, which keeps the epoch", len(w.got)-events, left)
	}
	f.do(rewrapOf(f.Below(2, cloakroom.RecordToken{}, 1)))
	if got := f.do(raise).Code; got != command.Done {
		t.Fatalf("raise the epoch: %v", got)
	}

	back := newFixture(t)
	if err := back.Restore(bytes.NewReader(streamOf(t, f.Machine))); err != nil {
		t.Fatal(err)
	}
	back.index = f.index
	for _, late := range []command.Command{
		{Kind: command.Merge, Subject: other, Fields: []command.Field{field(erased, under(1, "late"))}},
		{Kind: command.Forward, Links: []command.Link{handle(secondaryB, under(1, "late"))}},
		bind(two, secondary(secondaryB, 3, under(1, "late"))),
	} {
		if got := back.do(late).Code; got != command.OldEpoch {
			t.Errorf("a late %v: got %v", late.Kind, got)
		}
	}
	if lowest, all := back.Epochs(3); lowest != 2 || all != 5 {
		t.Errorf("got the lowest epoch %d and %d records, want 2 and 5", lowest, all)
	}
}

package directory

import (
	"bytes"
	"testing"

	"cloakroom"
)

func TestOnlyAClusterFoundedAtLevel8KnowsWhereSubjectsHaveExpired(t *testing.T) {
	note := func(slots ...cloakroom.Slot) *Command { return &Command{NoteExpiry: &NoteExpiry{Slots: slots}} }
	founded := func(level uint32) *feeder {
		l := &feeder{Machine: New(), t: t}
		first := initCommand(1)
		first.Init.Settings.Level = level
		l.want(Done, first)
		return l
	}
	old := founded(7)
	old.want(Invalid, note(7))
	if old.Load().KeepsEverybody(7) {
		t.Error("a cluster of level 7 knows that nobody has expired")
	}

	l := founded(8)
	before := l.Load()
	l.want(Invalid, note(7, cloakroom.Slots))
	l.want(Done, note(7, cloakroom.Slots-1))
	l.want(Already, note(7))
	restored := New()
	if err := restored.Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
		t.Fatal(err)
	}
	for slot := range cloakroom.Slot(cloakroom.Slots) {
		want := slot != 7 && slot != cloakroom.Slots-1
		if got := restored.Load().KeepsEverybody(slot); got != want || !before.KeepsEverybody(slot) {
			t.Errorf("slot %d: got %t, want %t, and no change of the earlier view", slot, got, want)
		}
	}
}

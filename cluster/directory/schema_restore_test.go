package directory

import (
	"slices"
	"strings"
	"testing"
)

// editFirst returns a change of the first field at that time.
func editFirst(l *feeder, at uint32, edit func(*Field), more ...Field) *Command {
	schema := l.Load().Schema
	change := &SetSchema{ExpectedEpoch: schema.Epoch, Fields: append(slices.Clone(schema.Fields), more...), At: at}
	edit(&change.Fields[0])
	return &Command{SetSchema: change}
}

func retire(f *Field)  { f.Retired = true }
func restore(f *Field) { f.Retired = false }

func atLevel(t *testing.T, level uint32, strict bool) *feeder {
	l := raised(t)
	l.want(Done, &Command{SetSchema: &SetSchema{ExpectedEpoch: l.Load().Schema.Epoch, Fields: []Field{{Name: "note", Type: Text}}}})
	if level == 2 {
		l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 2, Incarnations: l.Load().ActiveIncarnations()}})
	}
	if strict {
		l.want(Done, l.strict(true))
	}
	return l
}

func TestWhenARetiredFieldCanBeRestored(t *testing.T) {
	const retired, week = 1_800_000_000, 7 * 24 * 3600
	l := atLevel(t, 2, false)
	l.want(Done, editFirst(l, retired, func(f *Field) { f.Retired, f.MaxBytes = true, 1 }))
	l.want(Invalid, editFirst(l, retired+1, func(f *Field) { f.Retired, f.MaxBytes = false, 1 }))
	l.want(Done, editFirst(l, retired+1, func(f *Field) { f.RestoreUntil += week }))
	l.want(Invalid, editFirst(l, retired+week, restore))
	l.want(Invalid, editFirst(l, 0, restore))
	l.want(Done, editFirst(l, retired+week-1, restore))

	l.want(Done, editFirst(l, retired, retire))
	namesake := Field{Name: l.Load().Schema.Fields[0].Name, Type: Text}
	l.want(Done, editFirst(l, retired, retire, namesake))
	change := editFirst(l, retired, restore)
	change.SetSchema.Fields[len(change.SetSchema.Fields)-1].Retired = true
	l.want(Invalid, change)

	l = atLevel(t, 1, false)
	l.want(Done, editFirst(l, retired, retire))
	l.want(Invalid, editFirst(l, retired, restore))
}

func TestARestoreTakesTwo(t *testing.T) {
	l := atLevel(t, 2, true)
	for i, edit := range []func(*Field){retire, restore} {
		change := editFirst(l, 1_800_000_000, edit)
		lines, content := l.Load().Review(change.SetSchema)
		if want := []string{"is retired", "is restored"}[i]; len(lines) != 1 || !strings.Contains(lines[0], want) {
			t.Errorf("got %q, want %q", lines, want)
		}
		l.want(Denied, change)
		l.allow(KindSchema, content)
		change.SetSchema.At += 3600 // the approval does not depend on the time
		l.want(Done, change)
	}
}

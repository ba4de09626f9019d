package directory

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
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
	l.want(Done, &Command{SetSchema: &SetSchema{ExpectedEpoch: l.Load().Schema.Epoch, Fields: []Field{{Name: "note", Type: fieldtype.Text}}}})
	if level > 1 {
		l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: level, Incarnations: l.Load().ActiveIncarnations()}})
	}
	if strict {
		l.want(Done, l.strict(true))
	}
	return l
}

func TestARetiredFieldIsRestorableForAWeekUnlessItsNameWasReused(t *testing.T) {
	const retired, week = 1_800_000_000, 7 * 24 * 3600
	l := atLevel(t, 2, false)
	l.want(Done, editFirst(l, retired, func(f *Field) { f.Retired, f.MaxBytes = true, 1 }))
	l.want(Invalid, editFirst(l, retired+1, func(f *Field) { f.Retired, f.MaxBytes = false, 1 }))
	l.want(Done, editFirst(l, retired+1, func(f *Field) { f.RestoreUntil += week }))
	l.want(Invalid, editFirst(l, retired+week, restore))
	l.want(Invalid, editFirst(l, 0, restore))
	l.want(Done, editFirst(l, retired+week-1, restore))

	l.want(Done, editFirst(l, retired, retire))
	namesake := Field{Name: l.Load().Schema.Fields[0].Name, Type: fieldtype.Text}
	l.want(Done, editFirst(l, retired, retire, namesake))
	change := editFirst(l, retired, restore)
	change.SetSchema.Fields[len(change.SetSchema.Fields)-1].Retired = true
	l.want(Invalid, change)

	l = atLevel(t, 1, false)
	l.want(Done, editFirst(l, retired, retire))
	l.want(Invalid, editFirst(l, retired, restore))
}

func TestRetiringOrRestoringAFieldNeedsAnApproval(t *testing.T) {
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

// withRetired returns a strict cluster whose first field is retired at that time.
func withRetired(t *testing.T, level, at uint32) *feeder {
	l := atLevel(t, level, false)
	l.want(Done, editFirst(l, at, func(f *Field) {
		f.Retired, f.Purposes, f.MaxRetention, f.RetentionFrom, f.Unique = true, []string{"care"}, time.Hour, LastWrite, true
	}))
	l.want(Done, l.strict(true))
	return l
}

func TestChangingARetiredFieldOrReusingItsNameNeedsAnApproval(t *testing.T) {
	const retired, late = 1_800_000_000, 1_900_000_000
	for _, test := range []struct {
		says     string // "": one person can do it
		at       uint32
		namesake bool // edit changes a new field of the same name
		edit     func(*Field)
	}{
		{"also be read for: ads", late, false, func(f *Field) { f.Purposes = []string{"ads", "care"} }},
		{"renamed to other", retired, false, func(f *Field) { f.Name = "other" }},
		{"gets search: partial", retired, false, func(f *Field) { f.Search = Partial }},
		{"no longer unique", retired, false, func(f *Field) { f.Unique = false }},
		{"retention from collection", retired, false, func(f *Field) { f.RetentionFrom = Collection }},
		{"", retired, false, func(f *Field) { f.Purposes, f.MaxBytes = nil, 4096 }},
		{"can never be restored", retired, true, func(*Field) {}},
		{"had other rules", late, true, func(f *Field) { f.Purposes = []string{"ads"} }},
		{"had other rules", late, true, func(f *Field) { f.MaxRetention *= 2 }},
		{"had other rules", late, true, func(f *Field) { f.Type = fieldtype.Email }},
		{"", late, true, func(*Field) {}},
	} {
		for level := uint32(2); level <= 3; level++ {
			l := withRetired(t, level, retired)
			change := editFirst(l, test.at, test.edit)
			if test.namesake {
				f := change.SetSchema.Fields[0]
				f.Number, f.Retired = 0, false
				change = editFirst(l, test.at, retire, f)
			}
			lines, content := l.Load().Review(change.SetSchema)
			if (len(lines) > 0) != (test.says != "") || !strings.Contains(strings.Join(lines, "\n"), test.says) {
				t.Errorf("got %q, want %q", lines, test.says)
			}
			if level == 3 && test.says != "" { // at level 2 an older replica applies it, so only the node refuses it
				l.want(Denied, change)
				l.allow(KindSchema, content)
			}
			l.want(Done, change)
		}
	}
}

func TestAnApprovalShowsTheWholeChangeOfTheSchema(t *testing.T) {
	const at = 1_800_000_000
	l := withRetired(t, Level, at)
	reader := principal("pages", 9)
	reader.Grant.Actions, reader.Grant.AllFields = []actions.Action{actions.Resolve}, true
	l.want(Done, &Command{PutPrincipal: reader})
	change := editFirst(l, at, func(f *Field) { f.Retired, f.Name, f.Lines, f.MaxBytes = false, "other", true, 4096 },
		Field{Name: "tax_id", Type: fieldtype.Text, Protection: Slow, Purposes: []string{"bills"}})
	lines, _ := l.Load().Review(change.SetSchema)
	for _, want := range []string{"(number 2) is restored", "kept for 1h0m0s from last_write", "unique", "read for: care", "readers are: pages",
		"renamed to other", "takes 4096 bytes", "takes line breaks", "tax_id is new", "slow (argon2id"} {
		if !strings.Contains(strings.Join(lines, "\n"), want) {
			t.Errorf("%q lacks %q", lines, want)
		}
	}
}

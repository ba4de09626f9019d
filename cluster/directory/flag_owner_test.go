package directory

import (
	"bytes"
	"reflect"
	"slices"
	"testing"

	"cloakroom/internal/test/golden"
)

func erasureBy(principal string) Flag {
	f := scheduledFlag()
	f.By = principal
	return f
}

func placing(flags ...Flag) *Command { return &Command{SetFlags: &SetFlags{Place: flags}} }

func swapping(old Flag, place ...Flag) *Command {
	return &Command{SetFlags: &SetFlags{Lift: []Flag{old}, Place: place, IfUnchanged: true}}
}

func TestAnErasureNamesOnlyAPrincipalThatAloneHasAskedForIt(t *testing.T) {
	for _, test := range []struct {
		askers []string
		want   string
	}{
		{[]string{"shop"}, "shop"},
		{[]string{"shop", "shop"}, "shop"},
		{[]string{"shop", "staff"}, ""},
		{[]string{"shop", "staff", "shop"}, ""},
		{[]string{"shop", ""}, ""},
		{[]string{"", "shop"}, ""},
	} {
		l := atLevel(t, 11, false)
		for i, name := range test.askers {
			f := erasureBy(name)
			f.Due += uint32(i)
			data, err := placing(f).Append(nil)
			if result := l.Apply(uint64(100+i), data); err != nil || result.Err() != nil {
				t.Fatal(err, result)
			}
		}
		if got := slices.Collect(l.Load().Flags.All()); !slices.Equal(got, []Flag{erasureBy(test.want)}) {
			t.Errorf("after requests by %q: got %+v, want the first date and %q", test.askers, got, test.want)
		}
	}
}

func TestOnlyAnUnchangedErasureIsLifted(t *testing.T) {
	own, marked := erasureBy("shop"), erasureBy("shop")
	marked.Taken = true
	for name, first := range map[string]*Command{
		"a second request": placing(erasureBy("staff")),
		"a taker":          swapping(own, marked),
		"a cancellation":   swapping(own),
	} {
		t.Run(name, func(t *testing.T) {
			l := atLevel(t, 11, false)
			l.want(Done, placing(own))
			l.want(Done, first)
			l.want(Conflict, swapping(own))
			l.want(Conflict, swapping(own, marked))
		})
	}

	l := atLevel(t, 11, false)
	l.want(Done, placing(marked))
	l.want(Already, placing(own))
	l.want(Done, placing(erasureBy("staff")))
	marked.By = ""
	l.want(Done, swapping(marked)) // no request has removed the mark
}

func TestTheOwnerAndTheMarkOfAnErasureAreStoredFromLevel11On(t *testing.T) {
	flags := []Flag{
		{Slot: 1, Token: ID{1}, Kind: ScheduledErasure, Since: asked, Due: asked + 3600, By: "a-long-name-of-a-shop"},
		{Slot: 2, Token: ID{2}, Kind: ScheduledErasure, Since: asked, Due: asked + 3600, Taken: true},
		{Slot: 3, Token: ID{3}, Kind: ScheduledErasure, Since: asked, Due: asked + 3600, First: ID{1}, Taken: true, By: "s"},
	}
	old := atLevel(t, 10, false)
	old.want(Done, placing(scheduledFlag()))
	for _, cmd := range []*Command{placing(flags[0]), placing(flags[1]), swapping(scheduledFlag())} {
		data, err := cmd.Append(nil)
		if result := old.Apply(100, data); err != nil || result.Err() == nil {
			t.Errorf("level 10 takes %+v: %v", cmd.SetFlags, err)
		}
	}

	l := atLevel(t, 11, false)
	l.want(Done, placing(scheduledFlag()))
	cmd := swapping(scheduledFlag(), flags...)
	data, err := cmd.Append(nil)
	if err != nil {
		t.Fatal(err)
	}
	golden.Check(t, "testdata/command-1-swap-flags.golden", data)
	var back Command
	if err := Decode(data, &back); err != nil || !reflect.DeepEqual(&back, cmd) {
		t.Errorf("got %+v, %v", back, err)
	}
	l.want(Done, cmd)
	text, _ := l.Load().Flags.MarshalText()
	golden.Check(t, "testdata/flags-level-11.golden", text)
	restored := New()
	err = restored.Restore(bytes.NewReader(image(t, l.Machine)))
	if got := slices.Collect(restored.Load().Flags.All()); err != nil || !slices.Equal(got, flags) {
		t.Errorf("after a snapshot: %v, %+v", err, got)
	}
	for _, f := range []Flag{{Kind: LegalHold, By: "shop"}, {Kind: LegalHold, Taken: true}, erasureBy("No Name")} {
		l.want(Invalid, placing(f))
	}
}

package directory

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func TestTheNumberOfPrincipalsIsLimited(t *testing.T) {
	l := newFeeder(t)
	l.want(Done, schema(0, text("a")))
	numbered := func(i int) *Principal {
		p := principal(fmt.Sprintf("p%063d", i), 1)
		copy(p.Credential[1:], fmt.Sprint(i))
		return p
	}
	view := *l.Load() // a command for each would index all of them again
	for i := range 9_999 {
		view.Principals = append(view.Principals, numbered(i))
	}
	l.view.Store(view.indexed())

	l.want(Done, &Command{PutPrincipal: numbered(9_999)})
	l.want(Done, &Command{RevokePrincipal: &RevokePrincipal{Name: numbered(0).Name}})
	if got := l.want(Invalid, &Command{PutPrincipal: numbered(10_000)}); !strings.Contains(got.Detail, "more than 10000 principals") {
		t.Errorf("got %q", got.Detail)
	}
	if err := New().Restore(bytes.NewReader(image(t, l.Machine))); err != nil {
		t.Errorf("restore a snapshot: %v", err)
	}
}

func TestTheLastFlagOfAKindFits(t *testing.T) {
	for _, flag := range []Flag{
		{Kind: Objection, Purpose: "*"}, {Kind: Restriction, Purpose: "*"}, {Kind: LegalHold}, {Kind: SourceBlock},
		{Kind: ScheduledErasure, Due: 1},
	} {
		v := View{Settings: Settings{Level: Level}}
		v.Flags.counts[flag.Kind] = 2_000_000 - 1
		for i, want := range []Code{Done, Exhausted} {
			flag.Token = ID{byte(i + 1)}
			if got := setFlags(&v, &SetFlags{Place: []Flag{flag}}); got.Code != want {
				t.Errorf("kind %v: got %+v, want code %d", flag.Kind, got, want)
			}
		}
	}
}

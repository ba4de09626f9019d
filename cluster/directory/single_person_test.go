package directory

import (
	"testing"

	"cloakroom/internal/actions"
)

func TestSinglePersonModeEndsForGood(t *testing.T) {
	l := strictly(t)
	view := *l.Load()
	view.Settings.SinglePerson, view.Settings.Level = true, 3
	set := func(single, dual bool, want Code) {
		t.Helper()
		s := view.Settings
		s.SinglePerson, s.DualControl = single, dual
		if got := setSettings(&view, s); got.Code != want {
			t.Fatalf("single person %v, dual control %v: got %+v, want %v", single, dual, got, want)
		}
	}
	set(false, true, Invalid) // level 3 is frozen
	view.Settings.Level = 4
	set(false, false, Invalid)

	suspendPrincipal(&view, &SuspendPrincipal{Name: "access-2", Suspended: true})
	set(false, true, Conflict)
	suspendPrincipal(&view, &SuspendPrincipal{Name: "access-2"})

	both := accessor("both", 99)
	both.Grant.Actions = []actions.Action{actions.Access, actions.Operate}
	putPrincipal(&view, both)
	set(false, true, Conflict)
	revokePrincipal(&view, &RevokePrincipal{Name: "both"})

	set(false, true, Done)
	if !view.PrincipalNamed("access-1").TokenKnown || l.Load().PrincipalNamed("access-1").TokenKnown {
		t.Error("want the token marked as known in the new view, and only there")
	}
	set(true, false, Invalid)
	set(true, true, Invalid)
	set(false, false, Denied)
}

package directory

import (
	"reflect"
	"testing"

	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/signin"

	"cloakroom"
)

func TestEveryWiderPartOfAGrantIsNoticed(t *testing.T) {
	narrow := Grant{Actions: []actions.Action{actions.Resolve}, Fields: []cloakroom.FieldNumber{2}, Form: FormMasked, Domains: []cloakroom.Domain{0}, Purposes: []string{"a"},
		Issuers: []string{"a"}, Budgets: []Budget{{People: 9, Seconds: 60}}, Expires: 100, RequireActor: true, ActorBudgets: []Budget{{People: 3, Seconds: 60}}}
	narrow.EraseBudgets, narrow.ChangeBudgets = narrow.Budgets, narrow.Budgets
	widened := narrow
	for name, widen := range map[string]func(*Grant){
		"action":       func(g *Grant) { g.Actions = []actions.Action{actions.Read, actions.Resolve} },
		"field":        func(g *Grant) { g.Fields = []cloakroom.FieldNumber{2, 3} },
		"all fields":   func(g *Grant) { g.Fields, g.AllFields = nil, true },
		"form":         func(g *Grant) { g.Form = FormPlain },
		"domain":       func(g *Grant) { g.Domains = []cloakroom.Domain{0, 1} },
		"all domains":  func(g *Grant) { g.AllDomains = true },
		"purpose":      func(g *Grant) { g.Purposes = []string{"a", "b"} },
		"any purpose":  func(g *Grant) { g.Purposes = nil },
		"issuer":       func(g *Grant) { g.Issuers = []string{"a", "b"} },
		"all issuers":  func(g *Grant) { g.AllIssuers = true },
		"budget":       func(g *Grant) { g.Budgets = []Budget{{People: 9, Seconds: 30}} },
		"later":        func(g *Grant) { g.Expires = 101 },
		"never":        func(g *Grant) { g.Expires = 0 },
		"no actor":     func(g *Grant) { g.RequireActor = false },
		"actor budget": func(g *Grant) { g.ActorBudgets = nil },
		"erasures":     func(g *Grant) { g.EraseBudgets = nil },
		"changes":      func(g *Grant) { g.ChangeBudgets = nil },
		"delay":        func(g *Grant) { g.EraseDelaySec = 60 },
	} {
		widen(&widened)
		wide := narrow
		if widen(&wide); !wide.Widens(&narrow) || narrow.Widens(&wide) || wide.Widens(&wide) {
			t.Errorf("%s: wide is wider: %t, narrow is wider: %t", name, wide.Widens(&narrow), narrow.Widens(&wide))
		}
	}
	for member, was := range reflect.ValueOf(narrow).Fields() {
		if reflect.DeepEqual(was.Interface(), reflect.ValueOf(widened).FieldByIndex(member.Index).Interface()) {
			t.Errorf("no case widens %s", member.Name)
		}
	}
}

func TestTheDirectoryRefusesAnUpdateThatItCannotTrust(t *testing.T) {
	l := withBudgets(t, DefaultBudgets()...)
	update := func(name string, list ...actions.Action) *Command {
		g := l.Load().PrincipalNamed(name).Grant
		was := g.Hash()
		g.Actions = list
		return &Command{UpdateGrant: &UpdateGrant{Name: name, Was: was, Grant: g, By: "x"}}
	}
	l.want(Invalid, update("chosen", actions.Events)) // level 1
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 2, Incarnations: l.Load().ActiveIncarnations()}})
	l.want(Denied, update("chosen", actions.Resolve, actions.Read))
	l.want(Invalid, update("chosen", actions.Access))
	l.want(Invalid, update("x", actions.Resolve))
	l.want(Invalid, update("x", actions.Access, actions.Resolve))
	stale := update("chosen", actions.Resolve, actions.Events)
	l.want(Done, update("chosen", actions.Status))
	l.want(Already, update("chosen", actions.Status))
	l.want(Conflict, stale)
}

// Without access.strict, one person can grant erase. Turning the setting on must catch that.
func TestAGrantThatOnePersonWidenedCountsAsMadeAlone(t *testing.T) {
	l := withBudgets(t, DefaultBudgets()...)
	l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 2, Incarnations: l.Load().ActiveIncarnations()}})
	g := l.Load().PrincipalNamed("chosen").Grant
	was := g.Hash()
	g.Actions = []actions.Action{actions.Erase}
	l.want(Done, &Command{UpdateGrant: &UpdateGrant{Name: "chosen", Was: was, Grant: g, By: "x"}})
	if v := l.Load(); !v.MadeAlone(v.PrincipalNamed("chosen")) {
		t.Error("it counts as approved by two")
	}
}

func TestNamingTheGatewaysFieldWidensAGrantForAllFields(t *testing.T) {
	for level, want := range map[uint32]Code{10: Done, 11: Denied} {
		l := withBudgets(t, DefaultBudgets()...)
		reader := budgeted("reader", actions.Resolve, DefaultBudgets()...)
		reader.PutPrincipal.Grant.AllFields = true
		l.want(Done, reader)
		field := Field{Name: signin.Field, Type: fieldtype.JSON, Purposes: []string{signin.Purpose}}
		l.want(Done, &Command{SetSchema: &SetSchema{ExpectedEpoch: l.Load().Schema.Epoch, Fields: []Field{field}}})
		l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: level, Incarnations: l.Load().ActiveIncarnations()}})

		g := l.Load().PrincipalNamed("reader").Grant
		was := g.Hash()
		g.AllFields = false
		g.Fields = append(g.Fields, l.Load().Schema.Field([]byte(signin.Field)).Number)
		l.want(want, &Command{UpdateGrant: &UpdateGrant{Name: "reader", Was: was, Grant: g, By: "x"}})
	}
}

package directory

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/actions"
	"cloakroom/internal/fieldtype"
)

// strictly returns the directory of two, with access.strict turned on.
func strictly(t testing.TB) *feeder {
	l := raised(t)
	l.want(Done, l.strict(true))
	return l
}

// allow has access-1 ask for an action and access-2 approve it.
func (l *feeder) allow(kind string, content Digest) {
	a := action(kind, "access-1", content)
	l.want(Done, &Command{AskApproval: a})
	l.want(Done, l.decision(a, "access-2", false))
}

func TestGrantsToChangeStoredPeopleNeedASecondApproverOnlyIfStrict(t *testing.T) {
	issuer, issuers := request("x", "access-1", actions.Deposit), request("x", "access-1", actions.Deposit)
	issuer.Grant.Issuers, issuers.Grant.AllIssuers = []string{"https://login.example.org"}, true
	for _, r := range []*Request{request("x", "access-1", actions.Update), request("x", "access-1", actions.Erase), issuer, issuers} {
		for l, want := range map[*feeder]Code{two(t): Done, raised(t): Done, strictly(t): Denied} {
			l.want(Done, ask(r))
			l.want(want, l.approval("x", "access-1"))
		}
	}
}

func TestLevelZeroDoesNotNoteTheSecondPerson(t *testing.T) {
	for l, want := range map[*feeder]bool{two(t): false, raised(t): true} {
		l.want(Done, ask(request("x", "access-1", actions.Erase)))
		l.want(Done, l.approval("x", "access-2"))
		if got := l.Load().PrincipalNamed("x").Seconded; got != want {
			t.Errorf("level %d: got %v", l.Load().Settings.Level, got)
		}
	}
}

func TestResumingAPrincipalNeedsAnApprovalIfItsGrantHadOne(t *testing.T) {
	l := strictly(t)
	l.want(Done, ask(request("sign-up", "access-1", actions.Deposit)))
	l.want(Done, l.approval("sign-up", "access-1"))
	l.want(Done, suspend("sign-up", "access-2", true))
	l.want(Done, suspend("sign-up", "access-1", false))
	confirm := &Command{ConfirmPrincipal: &ConfirmPrincipal{Name: "sign-up"}}
	l.want(Denied, confirm)
	l.allow(KindConfirm, PrincipalContent("sign-up"))
	l.want(Done, confirm)
	l.want(Already, confirm)
	for _, name := range []string{"operate", "sign-up"} {
		l.allow(KindResume, PrincipalContent(name)) // from before the suspension
		l.want(Done, suspend(name, "access-2", true))
		l.want(Denied, suspend(name, "access-1", false))
		l.allow(KindResume, PrincipalContent(name))
		l.want(Done, suspend(name, "access-1", false))
	}
}

func TestNoCustodianStandsInForAnOfficerWhoseGrantEndsLater(t *testing.T) {
	for l, want := range map[*feeder]Code{two(t): Done, raised(t): Denied} {
		deputy := accessor("access-2", 2)
		deputy.Grant.Expires = asked + 100
		l.want(Done, &Command{PutPrincipal: deputy})
		l.want(Done, ask(request("x", "access-1", actions.Read)))
		l.want(want, l.approval("x", "custody"))
		if !l.Load().Approver("custody", asked+100) {
			t.Error("nobody stands in after the grant has ended")
		}
	}
}

func TestInStrictModeNewPurposesRetentionsRenamesAndRetiringNeedApproval(t *testing.T) {
	for says, edit := range map[string]func(*Field){
		"read for: ads":   func(f *Field) { f.Purposes = []string{"ads", "bills", "care"} },
		"for 1000 days":   func(f *Field) { f.MaxRetention = 24000 * time.Hour },
		"for 1s":          func(f *Field) { f.MaxRetention = time.Second },
		"without a limit": func(f *Field) { f.MaxRetention = 0 },
		"retired":         func(f *Field) { f.Retired = true },
		"renamed":         func(f *Field) { f.Name = "other" },
		"":                func(f *Field) { f.Purposes, f.MaxBytes = []string{"care"}, 4096 },
	} {
		l := strictly(t)
		fields := append(slices.Clone(l.Load().Schema.Fields), Field{Name: "note", Type: fieldtype.Text, Purposes: []string{"bills", "care"}, MaxRetention: time.Hour})
		l.want(Done, &Command{SetSchema: &SetSchema{ExpectedEpoch: l.Load().Schema.Epoch, Fields: fields}})
		change := &SetSchema{ExpectedEpoch: l.Load().Schema.Epoch, Fields: slices.Clone(l.Load().Schema.Fields)}
		edit(&change.Fields[len(fields)-1])
		if lines, content := l.Load().Review(change); says != "" {
			if len(lines) != 1 || !strings.Contains(lines[0], says) {
				t.Errorf("got %q, want %q", lines, says)
			}
			l.want(Denied, &Command{SetSchema: change})
			l.allow(KindSchema, content)
		}
		l.want(Done, &Command{SetSchema: change})
	}
}

package directory

import (
	"bytes"
	"reflect"
	"testing"

	"cloakroom/internal/actions"
)

func TestANewTokenTakesTheApprovalOfExactlyThatToken(t *testing.T) {
	r := RotateToken{Name: "access-2", Credential: Digest{31: 1}, OverlapSec: 60, By: "access-1", At: asked}
	two(t).want(Invalid, &Command{RotateToken: &r}) // level 0
	l := raised(t)
	a := action(KindToken, r.By, r.Content())
	l.want(Done, &Command{AskApproval: a})
	l.want(Denied, &Command{RotateToken: &r})
	l.want(Done, l.decision(a, "access-2", false))
	for _, c := range []struct {
		want   Code
		change func(*RotateToken)
	}{
		{Denied, func(r *RotateToken) { r.Credential[30] = 1 }},
		{Denied, func(r *RotateToken) { r.OverlapSec++ }},
		{Denied, func(r *RotateToken) { r.Name = "operate" }},
		{Denied, func(r *RotateToken) { r.By = "access-2" }},
		{NotFound, func(r *RotateToken) { r.Name = "nobody" }},
		{Invalid, func(r *RotateToken) { r.OverlapSec = MaxOverlapSeconds + 1 }},
		{Invalid, func(r *RotateToken) { r.WrapSec = 60 }}, // the token of a principal with a duty cannot be wrapped in a code
		{Conflict, func(r *RotateToken) { r.Credential = l.Load().PrincipalNamed("operate").Credential }},
	} {
		other := r
		c.change(&other)
		l.want(c.want, &Command{RotateToken: &other})
	}
	back := r
	back.Credential = l.Load().PrincipalNamed(r.Name).Credential
	l.want(Done, &Command{RotateToken: &r})
	l.want(Already, &Command{RotateToken: &r})
	l.want(Conflict, &Command{RotateToken: &back})
	l.want(Denied, &Command{EndOldTokens: &EndOldTokens{Name: r.Name, By: "operate"}})

	l.want(Done, &Command{RevokePrincipal: &RevokePrincipal{Name: r.Name}})
	l.want(Conflict, &Command{RotateToken: &r})
	l.want(Conflict, &Command{RotateToken: &RotateToken{Name: "access-1", Credential: Digest{31: 2}, By: "access-1", At: asked}}) // could lock everybody out
}

func TestACodeWorksOnceOldTokensAreLimitedAndBothSurviveASnapshot(t *testing.T) {
	code := Digest{31: 1}
	q := &Request{Name: "probe", Grant: Grant{Actions: []actions.Action{actions.Status}, Form: FormPlain}, Token: code, Credential: code,
		WrapSec: 60, By: "access-1", At: asked, Expires: asked + 60}
	two(t).want(Invalid, &Command{RequestPrincipal: q}) // level 0
	l := raised(t)
	exchange := func(want Code, token Digest, at int64) {
		t.Helper()
		l.want(want, &Command{ExchangeCode: &ExchangeCode{Code: code, Credential: token, At: at}})
	}
	restore := func() {
		before := l.Load().Principals
		var file bytes.Buffer
		if _, err := l.Snapshot().WriteTo(&file); err != nil || l.Restore(&file) != nil || !reflect.DeepEqual(l.Load().Principals, before) {
			t.Fatal("the principals are not restored", err)
		}
	}
	l.want(Done, &Command{RequestPrincipal: q})
	exchange(NotFound, Digest{31: 2}, asked)
	l.want(Done, &Command{ApprovePrincipal: &ApprovePrincipal{Name: q.Name, Hash: l.Load().RequestHash(q), By: q.By, At: asked}})
	exchange(NotFound, Digest{31: 2}, asked+60)
	exchange(Conflict, code, asked)
	exchange(Done, Digest{31: 2}, asked+59)
	restore()
	exchange(Already, Digest{31: 2}, asked+600)
	exchange(Done, Digest{31: 3}, asked+600)
	if p := l.Load().PrincipalNamed(q.Name); !p.Wrap.Reused || p.Credential != (Digest{31: 2}) {
		t.Fatal("the second exchange took effect, or was not noted")
	}
	rotation := func(i byte, overlap int64) *Command {
		return &Command{RotateToken: &RotateToken{Name: q.Name, Credential: Digest{30: 1, 31: i}, OverlapSec: overlap, By: q.By, At: asked}}
	}
	for i := range byte(MaxOldTokens) {
		l.want(Done, rotation(i, 60))
	}
	restore()
	l.want(Exhausted, rotation(MaxOldTokens, 60))
	l.want(Done, rotation(MaxOldTokens, 0))
	if p := l.Load().PrincipalNamed(q.Name); len(p.Old) != MaxOldTokens || p.OldEnds() != 0 {
		t.Errorf("%d old tokens that end at %d", len(p.Old), p.OldEnds())
	}
}

// A grant that two people approved is worth more than one made alone, so one person may not rotate its token.
func TestOnePersonCannotTakeOverWhatTwoApproved(t *testing.T) {
	l := raised(t)
	q := &Request{Name: "sync", Grant: Grant{Actions: []actions.Action{actions.Deposit}, AllFields: true, Form: FormPlain}, Token: Digest{31: 1},
		Credential: Digest{31: 1}, By: "access-1", At: asked, Expires: asked + 60}
	l.want(Done, &Command{RequestPrincipal: q})
	l.want(Done, &Command{ApprovePrincipal: &ApprovePrincipal{Name: q.Name, Hash: l.Load().RequestHash(q), By: "access-2", At: asked}})
	l.want(Denied, &Command{RotateToken: &RotateToken{Name: q.Name, Credential: Digest{31: 2}, By: q.By, At: asked}})
}

// An officer who knew the principal's code could use it to request a looser schema, and then approve that request.
func TestASchemaWritersTokenCannotBeWrappedInAOneTimeCode(t *testing.T) {
	q := &Request{Name: "deploy", Grant: Grant{Actions: []actions.Action{actions.SchemaWrite}, Form: FormPlain}, Token: Digest{31: 1},
		Credential: Digest{31: 1}, WrapSec: 60, By: "access-1", At: asked, Expires: asked + 60}
	l := raised(t)
	l.want(Invalid, &Command{RequestPrincipal: q})
	q.WrapSec = 0
	l.want(Done, &Command{RequestPrincipal: q})
}

func TestRotatingAStolenTokenDropsTheApprovalsItGaveOrRequested(t *testing.T) {
	l := raised(t)
	r := &RotateToken{Name: "access-2", Credential: Digest{31: 1}, By: "access-1", At: asked}
	given, wanted, other := action("thing", "operate", Digest{1}), action("thing", r.Name, Digest{2}), action("thing", "operate", Digest{3})
	rotation := action(KindToken, r.By, r.Content())
	for _, a := range []*Approval{given, wanted, other, rotation} {
		l.want(Done, &Command{AskApproval: a})
	}
	l.want(Done, l.decision(given, r.Name, false))
	l.want(Done, &Command{SuspendPrincipal: &SuspendPrincipal{Name: r.Name, By: r.By, Suspended: true}})
	l.want(Done, l.decision(rotation, "custody", false))
	l.want(Done, &Command{RotateToken: r})
	l.want(Done, &Command{SuspendPrincipal: &SuspendPrincipal{Name: r.Name, By: r.By}})
	if v := l.Load(); len(v.Approvals) != 1 || v.ApprovalLike(other) == nil {
		t.Errorf("got %d approvals, want only the one without the stolen token", len(v.Approvals))
	}
}

package directory

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/actions"
)

// asked is when requests of tests are made, unix seconds.
const asked = 1_800_000_000

func accessor(name string, credential byte) *Principal {
	return &Principal{Name: name, Credential: Digest{credential}, Grant: Grant{Actions: []actions.Action{actions.Access}, Form: FormMasked}}
}

// request returns a request for a principal with those actions. Its token is derived from its name.
func request(name, by string, allowed ...actions.Action) *Request {
	return &Request{Name: name, By: by, At: asked, Expires: asked + 3600, Token: sha256.Sum256([]byte(name)), Credential: credentialOf(name),
		Grant: Grant{Actions: allowed, Form: FormMasked, Expires: asked + 7200}}
}

// credentialOf returns the credential of the token that is derived from a name.
func credentialOf(name string) Digest { return sha256.Sum256([]byte("credential of " + name)) }

// approval returns a command that approves the current pending request of that name.
func (l *feeder) approval(name, by string) *Command {
	cmd := &ApprovePrincipal{Name: name, By: by, At: asked + 10}
	if r := l.Load().RequestNamed(name); r != nil {
		cmd.Hash = l.Load().RequestHash(r)
	}
	return &Command{ApprovePrincipal: cmd}
}

func ask(r *Request) *Command { return &Command{RequestPrincipal: r} }

func suspend(name, by string, is bool) *Command {
	return &Command{SuspendPrincipal: &SuspendPrincipal{Name: name, By: by, Suspended: is}}
}

func revoke(name, by string) *Command {
	return &Command{RevokePrincipal: &RevokePrincipal{Name: name, By: by}}
}

// two returns a directory with two access principals, an operator and a custodian.
func two(t testing.TB) *feeder {
	l := newFeeder(t)
	l.want(Done, &Command{PutPrincipal: accessor("access-1", 1)})
	l.want(Done, &Command{PutPrincipal: accessor("access-2", 2)})
	for i, a := range []actions.Action{actions.Operate, actions.Custody} {
		l.want(Done, &Command{PutPrincipal: &Principal{Name: string(a), Credential: Digest{byte(3 + i)},
			Grant: Grant{Actions: []actions.Action{a}, Form: FormMasked}}})
	}
	return l
}

func TestAResolveGrantNeedsASecondAccessOfficersApproval(t *testing.T) {
	l := two(t)
	l.want(Done, ask(request("renderer", "access-1", actions.Resolve)))
	l.want(Already, ask(request("renderer", "access-1", actions.Resolve)))
	l.want(Conflict, ask(request("renderer", "access-2", actions.Resolve)))
	credential := credentialOf("renderer")
	if l.Load().Principal(&credential) != nil {
		t.Fatal("a request is in force before it was approved")
	}
	own := l.want(Denied, l.approval("renderer", "access-1"))
	if !errors.Is(own.Err(), cloakroom.ErrDenied) || !strings.Contains(own.Detail, "another one") {
		t.Errorf("own approval: %v", own.Err())
	}
	l.want(Denied, l.approval("renderer", "operate"))
	l.want(Denied, l.approval("renderer", "custody")) // with two access principals, a custodian cannot approve
	l.want(Denied, l.approval("renderer", "nobody"))
	l.want(NotFound, l.approval("other", "access-2"))
	wrong := l.approval("renderer", "access-2")
	wrong.ApprovePrincipal.Hash[0] ^= 1
	l.want(Conflict, wrong)
	right := l.approval("renderer", "access-2")
	l.want(Done, right)
	l.want(Already, right) // the answer was lost on its way
	l.want(Already, &Command{ApprovePrincipal: &ApprovePrincipal{Name: "renderer", Hash: right.ApprovePrincipal.Hash, By: "access-1", At: asked + 20}})
	p := l.Load().Principal(&credential)
	if p == nil || p.Name != "renderer" || len(p.Grant.Actions) != 1 || p.Grant.Expires != asked+7200 {
		t.Fatalf("got %+v", p)
	}
	if l.Load().RequestNamed("renderer") != nil {
		t.Error("the request still waits")
	}
	l.want(Conflict, ask(request("renderer", "access-1", actions.Resolve)))
}

// An approval applies only to the request that the approver saw. Here that request is replaced by another before the approval.
func TestAnApprovalIsOfTheRequestThatWasSeen(t *testing.T) {
	l := two(t)
	l.want(Done, ask(request("renderer", "access-1", actions.Resolve)))
	seen := l.approval("renderer", "access-2")
	l.want(Done, revoke("renderer", "access-1"))
	wider := request("renderer", "access-1", actions.Resolve)
	wider.Grant.AllFields = true
	l.want(Done, ask(wider))
	l.want(Conflict, seen)
}

func TestOnlyTheListedActionsCanBeGrantedWithoutASecondApprover(t *testing.T) {
	alone := map[actions.Action]bool{actions.Deposit: true, actions.Update: true, actions.Erase: true, actions.SchemaRead: true, actions.Status: true, actions.Metrics: true, actions.Events: true, actions.ScheduleErase: true}
	for _, a := range actions.All() {
		l := two(t)
		if a == actions.Rights {
			l.want(Invalid, ask(request("new", "access-1", a)))
			l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: 1, Incarnations: l.Load().ActiveIncarnations()}})
		}
		if actions.Level(a) > 1 {
			for level := range actions.Level(a) {
				if got := request("new", "access-1", a).fault(l.Load()); got != "unknown action" {
					t.Errorf("%s at level %d: %q, want what an older node says", a, level, got)
				}
				l.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: level + 1, Incarnations: l.Load().ActiveIncarnations()}})
			}
		}
		l.want(Done, ask(request("new", "access-1", a)))
		want := Denied
		if alone[a] {
			want = Done
		}
		l.want(want, l.approval("new", "access-1"))
	}
	l := newFeeder(t)
	single := *l.Load()
	single.Settings.SinglePerson = true
	for _, a := range actions.All() {
		if single.NeedsSecond(&Grant{Actions: []actions.Action{a}}) {
			t.Errorf("%s needs a second one in a cluster of a single person", a)
		}
	}
}

func TestAPendingRequestEndsWhenItExpiresOrIsRevoked(t *testing.T) {
	l := two(t)
	l.want(Done, ask(request("renderer", "access-1", actions.Resolve)))
	late := l.approval("renderer", "access-2")
	late.ApprovePrincipal.At = asked + 3600
	l.want(NotFound, late)
	// An expired request frees its name.
	again := request("renderer", "access-2", actions.Resolve)
	again.At, again.Expires, again.Grant.Expires = asked+3600, asked+7200, 0
	l.want(Done, ask(again))
	if got := l.Load().Requests; len(got) != 1 || got[0].By != "access-2" {
		t.Errorf("waiting: %+v", got)
	}
	l.want(Denied, revoke("renderer", "operate"))
	l.want(Done, revoke("renderer", "access-1"))
	if len(l.Load().Requests) != 0 || l.Load().PrincipalNamed("renderer") != nil {
		t.Error("a request that was taken back is still there, or became a principal")
	}
}

func TestARequestCannotBeApprovedWhileItsRequesterIsSuspended(t *testing.T) {
	l := two(t)
	l.want(Done, &Command{PutPrincipal: accessor("access-3", 7)})
	l.want(Done, ask(request("renderer", "access-1", actions.Resolve)))
	l.want(Done, suspend("access-1", "access-2", true))
	l.want(Denied, l.approval("renderer", "access-2"))
	l.want(Denied, ask(request("other", "access-1", actions.Resolve)))
	l.want(Denied, suspend("access-2", "access-1", true))
	l.want(Denied, revoke("access-2", "access-1"))
	l.want(Done, suspend("access-1", "access-2", false))
	l.want(Done, l.approval("renderer", "access-2"))
}

func TestRequestsThatAreRefused(t *testing.T) {
	change := func(what func(*Request)) *Request {
		r := request("new", "access-1", actions.Resolve)
		what(r)
		return r
	}
	tests := map[string]struct {
		r    *Request
		want Code
	}{
		"by nobody":           {request("new", "nobody", actions.Resolve), Denied},
		"by the operator":     {request("new", "operate", actions.Deposit), Denied},
		"of a taken name":     {request("operate", "access-1", actions.Resolve), Conflict},
		"malformed name":      {request("New", "access-1", actions.Resolve), Invalid},
		"no action":           {request("new", "access-1"), Invalid},
		"unknown action":      {request("new", "access-1", "rule"), Invalid},
		"unknown field":       {change(func(r *Request) { r.Grant.Fields = []cloakroom.FieldNumber{99} }), Invalid},
		"unknown domain":      {change(func(r *Request) { r.Grant.Domains = []cloakroom.Domain{9} }), Invalid},
		"for ever":            {change(func(r *Request) { r.Expires = r.At + MaxRequestSeconds + 1 }), Invalid},
		"over already":        {change(func(r *Request) { r.Expires = r.At }), Invalid},
		"without a time":      {change(func(r *Request) { r.At, r.Expires = 0, 10 }), Invalid},
		"a grant in the past": {change(func(r *Request) { r.Grant.Expires = asked }), Invalid},
		"reads and operates":  {request("new", "access-1", actions.Resolve, actions.Operate), Invalid},
		"reads and approves":  {request("new", "access-1", actions.Read, actions.Access), Invalid},
		"approves and runs":   {request("new", "access-1", actions.Access, actions.Operate), Invalid},
		"audits and holds":    {request("new", "access-1", actions.Audit, actions.Custody), Invalid},
		"without a token":     {change(func(r *Request) { r.Token = Digest{} }), Invalid},
		"no credential":       {change(func(r *Request) { r.Credential = Digest{} }), Invalid},
		"another's token":     {change(func(r *Request) { r.Credential = Digest{2} }), Conflict},
		"reads both ways":     {request("new", "access-1", actions.Resolve, actions.Read), Done},
		"the auditor's":       {request("new", "access-1", actions.Audit, actions.SchemaRead, actions.SchemaWrite, actions.Erase, actions.Status), Done},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) { two(t).want(test.want, ask(test.r)) })
	}
	l := two(t)
	for i := range MaxRequests {
		l.want(Done, ask(request(fmt.Sprintf("new-%d", i), "access-1", actions.Resolve)))
	}
	l.want(Exhausted, ask(request("new", "access-1", actions.Resolve)))
}

func TestASuspendedPrincipalIsNotFoundByCredentialUntilResumed(t *testing.T) {
	l := two(t)
	l.want(Done, suspend("operate", "access-1", true))
	l.want(Already, suspend("operate", "access-1", true))
	if l.Load().Principal(&Digest{3}) != nil {
		t.Error("a suspended principal is found")
	}
	l.want(Done, suspend("operate", "", false)) // resumed by the cluster itself
	if l.Load().Principal(&Digest{3}) == nil {
		t.Error("a resumed principal is not found")
	}
	l.want(NotFound, suspend("nobody", "access-1", true))
	l.want(Denied, suspend("custody", "operate", true))
	l.want(Done, revoke("operate", "access-1"))
	l.want(Already, revoke("operate", "access-1"))
	l.want(Conflict, suspend("operate", "access-1", false))
	l.want(Denied, revoke("custody", "operate"))
}

// The last access principal cannot be removed. If only one is left, a custodian can act as the second approver.
func TestTheLastAccessPrincipalStays(t *testing.T) {
	l := two(t)
	l.want(Done, suspend("access-1", "access-2", true))
	l.want(Conflict, suspend("access-2", "access-2", true))
	l.want(Conflict, revoke("access-2", "access-2"))
	l.want(Done, revoke("access-1", "access-2")) // as after a theft of its token
	l.want(Done, ask(request("access-3", "access-2", actions.Access)))
	l.want(Denied, l.approval("access-3", "access-2"))
	l.want(Denied, l.approval("access-3", "operate"))
	l.want(Done, l.approval("access-3", "custody"))
	l.want(Done, ask(request("renderer", "access-2", actions.Resolve)))
	l.want(Done, l.approval("renderer", "access-3"))
}

func TestSetSettingsCannotTurnOnSinglePersonMode(t *testing.T) {
	l := two(t)
	s := l.Load().Settings
	s.SinglePerson = true
	l.want(Invalid, &Command{SetSettings: &s})
}

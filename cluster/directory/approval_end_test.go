package directory

import (
	"bytes"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/test/golden"
)

func reader(fields ...cloakroom.FieldNumber) Grant {
	return Grant{Actions: []actions.Action{actions.Resolve}, Form: FormPlain, Fields: fields, Budgets: []Budget{{People: 10, Seconds: 60}}}
}

// withServices returns a directory under dual control. web has a token and job a workload, and both read field 2. Field 3 is retired.
func withServices(t *testing.T, level uint32) *game {
	g := emptyGame(t, level, 1)
	for _, r := range []*Request{request("web", "access-1"), request("job", "access-1")} {
		r.Grant = reader(2)
		if r.Name == "job" {
			r.Token, r.Workload = Digest{}, Workload{"k8s", "job"}
		}
		g.want(Done, ask(r))
		g.want(Done, g.approval(r.Name, "access-2"))
	}
	g.agree(g.toggleField(1))
	return g
}

// keep has a step approved, and returns the hash of the approval.
func (g *game) keep(s step) Digest {
	_, a := s.build(g.Load())
	g.want(Done, &Command{AskApproval: a})
	g.approve(g.Load().ApprovalHash(a))
	return g.Load().ApprovalHash(a)
}

// repeat asks for a step again, and returns why its approval has ended. If it has not, the step must succeed.
func (g *game) repeat(s step) string {
	g.t.Helper()
	g.now++
	cmd, a := s.build(g.Load())
	result := g.do(&Command{AskApproval: a})
	if result.Code == Already {
		g.want(Done, cmd)
		return ""
	}
	g.want(Denied, cmd)
	if result.Detail == "" {
		g.t.Fatal("the approval has ended without a reason")
	}
	return result.Detail
}

// endCase keeps an approval while other steps happen. want is part of the reason why it has ended, or "" if it holds.
type endCase struct {
	before  []func(*game) step
	kept    func(*game) step
	between []func(*game) step
	want    string
}

func (c endCase) run(t *testing.T) {
	g := withServices(t, Level)
	for _, s := range c.before {
		g.agree(s(g))
	}
	kept := c.kept(g)
	hash := g.keep(kept)
	for _, s := range c.between {
		g.now++
		g.agree(s(g))
	}
	if reason := g.Load().whyEnded(hash); !strings.Contains(reason, c.want) || (reason == "") != (c.want == "") {
		t.Fatalf("got the reason %q, want %q", reason, c.want)
	}
	if g.Load().liveAccessor("access-1") && g.Load().Settings.DualControl {
		if got := g.repeat(kept); !strings.Contains(got, c.want) {
			t.Errorf("the requester is told %q, want %q", got, c.want)
		}
	}
}

func TestAnApprovalEndsOnlyWhenWhatItDependsOnChanges(t *testing.T) {
	type steps = []func(*game) step
	var (
		widen = func(name string) func(*game) step {
			return func(g *game) step { return g.update(name, reader(2, 3)) }
		}
		narrow = func(name string) func(*game) step {
			return func(g *game) step { return g.update(name, reader(2)) }
		}
		rotate = func(name string, overlap int64) func(*game) step {
			return func(g *game) step { return g.rotate(name, credentialOf("new "+name), Workload{}, overlap) }
		}
		platform = func(owner string) func(*game) step {
			return func(g *game) step { return g.setPlatform(owner, true) }
		}
		bind       = func(g *game) step { return g.rotate("web", Digest{9}, Workload{"k8s", "web"}, 0) }
		budget     = func(g *game) step { return g.setBudgets("web", nil) }
		tighten    = func(g *game) step { return g.setBudgets("job", []Budget{{People: 1, Seconds: 60}}) }
		restore    = func(g *game) step { return g.toggleField(1) }
		stats      = func(g *game) step { return g.setPurposes(0, "stats") }
		forPurpose = func(purpose string) func(*game) step {
			return func(g *game) step {
				grant := reader(2, 3)
				grant.Purposes = []string{purpose}
				return g.update("web", grant)
			}
		}
		dualOff = func(g *game) step { return g.setDualControl(false) }
		dualOn  = func(g *game) step { return g.setDualControl(true) }
		canary  = (*game).canary
		fetch   = func(g *game) step {
			return alone("fetch", &Command{SetPlatformKeys: &SetPlatformKeys{Name: "k8s", Was: g.Load().Platform("k8s").Hash(), Keys: []PlatformKey{{PKIX: "new"}}}})
		}
		endOld = func(*game) step {
			return alone("end", &Command{EndOldTokens: &EndOldTokens{Name: "access-2", By: "access-1"}})
		}
		revokeFirst = func(*game) step { return alone("revoke", revoke("access-1", "access-2")) }
		endOwnOld   = func(*game) step {
			return alone("end", &Command{EndOldTokens: &EndOldTokens{Name: "access-2", By: "access-2"}})
		}
	)
	for name, c := range map[string]endCase{
		"a grant that has changed back":     {nil, rotate("web", 0), steps{widen("web"), narrow("web")}, "the grant or a budget of web"},
		"a new token":                       {nil, budget, steps{rotate("web", 60)}, "the tokens of web"},
		"a platform that has changed back":  {steps{platform(theirs)}, bind, steps{platform(his), platform(theirs)}, "the platform k8s"},
		"the platform of the principal":     {nil, widen("job"), steps{platform(his)}, "the platform k8s"},
		"a principal of the platform":       {nil, platform(his), steps{widen("job"), narrow("job")}, "reach job"},
		"a new reader of a restored field":  {nil, restore, steps{widen("web"), narrow("web")}, "reach web"},
		"the platform of such a reader":     {steps{widen("job")}, restore, steps{platform(his)}, "the platform k8s"},
		"a field of the wider grant":        {nil, widen("web"), steps{restore}, "the field email was restored"},
		"a field of a platform's principal": {steps{widen("job")}, platform(his), steps{restore}, "the field email was restored"},
		"a purpose of the wider grant":      {nil, forPurpose("stats"), steps{stats}, "the field name was restored, or has got a further purpose"},
		"a reader of a new purpose":         {nil, stats, steps{forPurpose("stats")}, "reach web"},
		"a rotation that is cut short":      {nil, widen("web"), steps{rotate("access-2", 3600), rotate("access-2", 0)}, "the token of access-2"},
		"a setting that has changed back":   {nil, canary, steps{dualOff, dualOn}, "access.dual_control"},
		"the requester's stolen token":      {nil, restore, steps{rotate("dev", 0)}, "the token of dev"},
		"the approver's stolen token":       {nil, widen("web"), steps{rotate("access-2", 0)}, "the token of access-2"},
		"that of the last access manager":   {nil, restore, steps{rotate("access-2", 3600), revokeFirst, endOwnOld}, "the token of access-2"},

		"another service":               {nil, rotate("web", 0), steps{widen("job"), rotate("job", 0)}, ""},
		"a platform that it lacks":      {nil, widen("web"), steps{platform(his)}, ""},
		"fetched keys":                  {steps{platform(theirs)}, bind, steps{fetch}, ""},
		"a principal that gets less":    {nil, platform(his), steps{tighten, widen("web")}, ""},
		"a reader of other fields":      {nil, restore, steps{budget, rotate("web", 0), platform(his)}, ""},
		"a field that it does not read": {nil, rotate("web", 0), steps{restore}, ""},
		"a purpose that it lacks":       {nil, forPurpose("display"), steps{stats}, ""},
		"a reader of other purposes":    {nil, stats, steps{forPurpose("display"), widen("job")}, ""},
		"an unrelated setting":          {nil, widen("web"), steps{dualOff}, ""},
		"the approver's routine token":  {nil, widen("web"), steps{rotate("access-2", 3600), endOld}, ""},
	} {
		t.Run(name, c.run)
	}
}

func TestDualControlEndsWhatACustodianHasApproved(t *testing.T) {
	g := withServices(t, Level)
	g.agree(g.setDualControl(false))
	g.want(Done, &Command{PutPrincipal: &Principal{Name: "custodian", Credential: Digest{7}, Grant: Grant{Actions: []actions.Action{actions.Custody}, Form: FormMasked}}})
	g.want(Done, suspend("access-2", "access-1", true))
	wider := g.update("web", reader(2, 3))
	_, a := wider.build(g.Load())
	g.want(Done, &Command{AskApproval: a})
	g.want(Done, g.decision(a, "custodian", false))
	g.agree(g.setDualControl(true))
	if got := g.repeat(wider); !strings.Contains(got, "a custodian had approved") {
		t.Errorf("got %q", got)
	}
}

func TestTheApproverLearnsWhyARequestHasEnded(t *testing.T) {
	g := withServices(t, Level)
	_, a := g.update("job", reader(2, 3)).build(g.Load())
	g.want(Done, &Command{AskApproval: a})
	r := request("new", "access-2", actions.Resolve)
	r.Token, r.Workload = Digest{}, Workload{"k8s", "new"}
	g.want(Done, ask(r))
	approve := g.approval("new", "access-1")
	g.agree(g.setPlatform(his, false))
	for _, cmd := range []*Command{approve, g.decision(a, "access-2", false)} {
		if got := g.want(NotFound, cmd).Detail; !strings.Contains(got, "because the platform k8s has changed. Its requester can repeat") {
			t.Errorf("got %q", got)
		}
	}
	g.want(Already, g.decision(a, "access-2", true)) // withdrawing it succeeds as before
	g.want(Done, revoke("new", "access-2"))
	g.want(Done, ask(r))
	g.want(Done, g.approval("new", "access-1"))
}

func TestARequestFromAnOutdatedViewIsRefused(t *testing.T) {
	g := withServices(t, Level)
	_, a := g.update("web", reader(2, 3)).build(g.Load())
	_, other := g.update("job", reader(2, 3)).build(g.Load())
	g.agree(g.rotate("web", Digest{9}, Workload{}, 60))
	g.want(Conflict, &Command{AskApproval: a})
	g.want(Done, &Command{AskApproval: other})
}

func TestARestoreEndsEveryApprovalAtEveryLevel(t *testing.T) {
	for level, want := range map[uint32]string{9: "", Level: "the cluster was restored or recovered"} {
		g := withServices(t, level)
		hash := g.keep(g.update("web", reader(2, 3)))
		g.restoreAlone(1)
		if v := g.Load(); len(v.Approvals) > 0 || v.whyEnded(hash) != want {
			t.Errorf("level %d: %d approvals are left, and the reason is %q", level, len(v.Approvals), v.whyEnded(hash))
		}
	}
}

func TestMovingALoginEndsTheOtherApprovalsAboutIt(t *testing.T) {
	withServices(t, 9).want(Invalid, &Command{SpendApproval: &SpendApproval{Hash: Digest{1}}})
	g := withServices(t, Level)
	var hashes []Digest
	for i, login := range []Digest{{1}, {1}, {2}} {
		hashes = append(hashes, g.keep(step{build: func(v *View) (*Command, *Approval) {
			return nil, g.approvalIf(true, v, "replace-source", "dev", Digest{byte(i)}, Target{Logins: []Digest{login}})
		}}))
	}
	g.want(Done, &Command{SpendApproval: &SpendApproval{Hash: hashes[0]}})
	g.want(Already, &Command{SpendApproval: &SpendApproval{Hash: hashes[0]}})
	if v := g.Load(); len(v.Approvals) != 1 || v.approvalAt(hashes[2]) < 0 || v.whyEnded(hashes[1]) == "" {
		t.Errorf("got %d approvals and the ended ones %+v, want only the one about another login", len(v.Approvals), v.Ended)
	}
}

// The descriptions are those that 0.11.0 writes.
func TestRaisingTheLevelEndsNoApprovalButLaterChangesDo(t *testing.T) {
	g := withServices(t, 9)
	described := func(s step, description string) step {
		return step{build: func(v *View) (*Command, *Approval) {
			cmd, a := s.build(v)
			a.Description = description
			return cmd, a
		}}
	}
	widenJob := described(g.update("job", reader(2, 3)), "Widen the grant of job, which keeps its token.\nfields: name, email (was name)")
	jobBudget := described(g.setBudgets("job", nil), "Change the budgets of job from 10/1m to none.")
	webBudget := described(g.setBudgets("web", nil), "Change the budgets of web from 10/1m to none.")
	devToken := described(g.rotate("dev", Digest{8}, Workload{}, 60), "Give dev [schema-write] the new token sha256:00. Confirm this hash with its holder.")
	bindWeb := described(g.rotate("web", Digest{9}, Workload{"k8s", "web"}, 0), "Bind web [resolve] to a workload. Earlier tokens end after 0s.\n"+
		`New workload: whoever can get a JWT with the sub "web" from the platform k8s can act as it.`+"\nIts grant: {}")
	platform := described(g.setPlatform(his, false), `Trust the platform k8s: JWTs with the iss "iss" and the keys in the file sha256:00.`)
	restore := described(g.toggleField(1), "The retired field email (number 3) is restored with its stored values: text. Its readers are: nobody.")
	var hashes []Digest
	for _, s := range []step{widenJob, jobBudget, webBudget, devToken, bindWeb, platform, restore} {
		hashes = append(hashes, g.keep(s))
	}
	g.want(Done, &Command{RaiseLevel: &RaiseLevel{Level: Level, Incarnations: g.Load().ActiveIncarnations()}})
	for i, hash := range hashes {
		if g.Load().approvalAt(hash) != i {
			t.Fatalf("approval %d has ended, or has another hash", i)
		}
	}
	for i, c := range []struct {
		step
		want string
	}{{widenJob, ""}, {devToken, ""}, {jobBudget, "of job"}, {platform, "reach job"}, {restore, "reach job"}} {
		if got := g.repeat(c.step); !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("step %d: got %q, want %q", i, got, c.want)
		}
	}
	g.agree(g.setPlatform("another", false))
	if got := g.repeat(bindWeb) + g.repeat(webBudget); got != "the platform k8s has changed" {
		t.Errorf("got %q, want only the binding to end", got)
	}
}

func TestASnapshotOfLevel10KeepsTargetsAndReasons(t *testing.T) {
	g := withServices(t, 10)
	kept := g.update("web", reader(2, 3))
	ended := g.update("job", reader(2, 3))
	g.keep(kept)
	g.keep(ended)
	g.agree(g.setPlatform(his, false))
	const path = "testdata/snapshot-2-level-10.golden"
	golden.Check(t, path, image(t, g.Machine))

	g.Machine = New()
	if err := g.Restore(bytes.NewReader(golden.Read(t, path))); err != nil {
		t.Fatal(err)
	}
	g.agree(g.setBudgets("web", nil))
	if got := g.repeat(ended) + ", " + g.repeat(kept); got != "the platform k8s has changed, the grant or a budget of web has changed" {
		t.Errorf("got %q", got)
	}
}

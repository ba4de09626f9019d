package node_test

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/test/jwttest"
)

// keepApproval has an action approved, and does not perform it.
func (h *testNode) keepApproval(action func() error) {
	h.t.Helper()
	if err := action(); !errors.Is(err, cloakroom.ErrApproval) {
		h.t.Fatalf("got %v, want a request for approval", err)
	}
	h.approveNewest()
}

func (h *testNode) wantEnded(action func() error, reason string) {
	h.t.Helper()
	err := action()
	if !errors.Is(err, cloakroom.ErrApproval) || !strings.Contains(err.Error(), "has ended, because "+reason) {
		h.t.Errorf("got %v, want a new request, because %s", err, reason)
	}
}

func (h *testNode) wantApprovals(want int) {
	h.t.Helper()
	if list := must[[]sysapi.Approval](h.t)(h.node.Operators().Approvals(h.t.Context())); len(list) != want {
		h.t.Errorf("got the approvals %+v, want %d", list, want)
	}
}

func (h *testNode) rotateTo(name, token string) func() error {
	return func() error {
		hash := fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(token)))
		_, err := h.node.Operators().Rotate(h.t.Context(), "access-1", name, sysapi.Rotation{TokenHash: hash})
		return err
	}
}

func TestApprovalsOfOneServiceEndWithItsChangeAndThoseOfAnotherStay(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", custodians: true})
		for _, name := range []string{"web", "job"} {
			h.createWithApprovals(2, sysapi.Grant{Name: name, Actions: []string{"resolve"}, Fields: []string{"display_name"}})
		}
		widen := h.updateGrant("web", sysapi.GrantChange{AllFields: true})
		unlimit := func() error {
			return h.node.Operators().SetBudgets(t.Context(), "access-1", "web", sysapi.BudgetChange{Budgets: []string{"none"}})
		}
		for _, action := range []func() error{widen, unlimit, h.rotateTo("web", "second"), h.rotateTo("job", "other")} {
			h.keepApproval(action)
		}
		h.must(widen())
		h.must(h.rotateTo("job", "other")())
		h.wantApprovals(0)
		h.wantEnded(h.rotateTo("web", "second"), "the grant or a budget of web has changed")
		h.wantEnded(unlimit, "the grant or a budget of web has changed")
		h.withApproval(unlimit)
	})
}

func TestRepeatingARotationWithoutOverlapEndsTheOldToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", custodians: true})
		stolen := h.createWithApprovals(2, sysapi.Grant{Name: "web", Actions: []string{"schema-read", "resolve"}, AllFields: true})
		h.withApproval(h.rotateTo("web", "second"))
		h.call("GET", "/v1/schema", "", stolen...).want(t, 200, "")
		again := sysapi.Rotation{TokenHash: fmt.Sprintf("sha256:%x", sha256.Sum256([]byte("second"))), Overlap: "0"}
		must[sysapi.Tokens](t)(h.node.Operators().Rotate(t.Context(), "access-1", "web", again))
		h.call("GET", "/v1/schema", "", stolen...).want(t, 401, "unauthenticated")
		h.call("GET", "/v1/schema", "", "Authorization", "Bearer second").want(t, 200, "")
	})
}

func TestARotationKeepsTheWarningOfATokenThatOnePersonKnows(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		h.createWithApprovals(1, sysapi.Grant{Name: "web", Actions: []string{"deposit"}, AllFields: true})
		h.withApproval(func() error { return h.node.Operators().Confirm(t.Context(), "access-1", "web") })
		h.withApproval(h.rotateTo("web", "honest"))
		h.wantRequest(h.updateGrant("web", sysapi.GrantChange{Add: true, Actions: []string{"resolve"}}), "One person may know such a token")
	})
}

func TestBindingsEndWithTheirPlatformAndItsApproverSeesTheRequests(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", custodians: true})
		operators := h.node.Operators()
		h.withApproval(h.setPlatform(platformWith("k8s", jwttest.NewKey("honest"))))
		reader := sysapi.Grant{Name: "web", Actions: []string{"resolve"}, Fields: []string{"display_name"}}
		h.createWithApprovals(2, reader)
		reader.Name, reader.Workload = "job", "k8s/job"
		asked := must[sysapi.Asked](t)(operators.Ask(t.Context(), "access-2", reader))
		h.keepApproval(h.bindTo("web", "k8s/web"))
		swap := h.setPlatform(platformWith("k8s", jwttest.NewKey("own")))
		h.wantRequest(swap, "Waiting requests that name it (1): job")
		h.approveNewest()
		h.must(swap())
		h.wantEnded(h.bindTo("web", "k8s/web"), "the platform k8s has changed")
		if err := operators.Approve(t.Context(), "access-1", "job", asked.Hash); err == nil || !strings.Contains(err.Error(), "the platform k8s has changed") {
			t.Errorf("got %v, want the request to have ended", err)
		}
	})
}

func TestHarmlessPrincipalsDoNotHideAReaderFromTheApproverOfAPlatform(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withOperators)
		h.withApproval(h.setPlatform(platformWith("k8s", jwttest.NewKey("honest"))))
		ask := func(name, action string) sysapi.Asked {
			grant := sysapi.Grant{Name: name, Actions: []string{action}, Workload: "k8s/" + name, AllFields: action == "resolve"}
			return must[sysapi.Asked](t)(h.node.Operators().Ask(t.Context(), "access-1", grant))
		}
		for i := range 100 {
			ask(fmt.Sprint("a", i), "metrics")
		}
		if err := h.node.Operators().Approve(t.Context(), "access-2", "web", ask("web", "resolve").Hash); err != nil {
			t.Fatal(err)
		}
		h.wantRequest(h.setPlatform(platformWith("k8s", jwttest.NewKey("own"))), "(101): web, a0")
	})
}

// approveRefused approves the request whose hash a refusal has.
func (h *testNode) approveRefused(refusal string) {
	h.t.Helper()
	hash := regexp.MustCompile(`approve (sha256:\w+)`).FindStringSubmatch(refusal)
	if hash == nil {
		h.t.Fatalf("got %s, want a request for approval", refusal)
	}
	must[string](h.t)(h.node.Operators().Decide(h.t.Context(), "access-1", hash[1], false))
}

func TestAnApprovalMovesALoginOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", custodians: true})
		as := h.createWithApprovals(2, sysapi.Grant{Name: "officer", Actions: []string{"deposit", "rights"}, AllFields: true, AllIssuers: true})
		person := h.post("", 201, upsertBody("old", "", "Ada"), as...)
		for _, login := range []string{"new", "old"} {
			h.approveRefused(h.replace(person, login, as...).body)
			h.replace(person, login, as...).want(t, 200, "")
			h.replace(person, login, as...).want(t, 200, "") // a repeat changes nothing, so it needs no approval
			h.wantApprovals(0)
		}
	})
}

func TestAKeptApprovalEndsWhenAnotherHasMovedTheLogin(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", custodians: true})
		as := h.createWithApprovals(2, sysapi.Grant{Name: "officer", Actions: []string{"deposit", "rights"}, AllFields: true, AllIssuers: true})
		person := h.post("", 201, upsertBody("old", "", "Ada"), as...)
		other := h.post("", 201, upsertBody("bob", "", "Bob"), as...)
		h.approveRefused(h.replace(person, "kept", as...).body)
		h.approveRefused(h.replace(other, "bob-2", as...).body)
		h.approveRefused(h.replace(person, "new", as...).body)
		h.replace(person, "new", as...).want(t, 200, "")
		h.replace(other, "bob-2", as...).want(t, 200, "")
		h.replace(person, "kept", as...).want(t, 409, "approval-needed").wantText(t, "login was replaced or taken back")
	})
}

func TestAcceptingALossUsesItsApprovalUpAndCanBeRepeated(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", custodians: true})
		losses := sysapi.AuditLosses{Node: "n2", Losses: []sysapi.AuditLoss{{First: 1, Hash: strings.Repeat("a", 64)}}}
		accept := func() error { return h.node.Trail().AcceptLoss(t.Context(), "auditor", losses) }
		h.withApproval(accept)
		h.must(accept())
		h.wantApprovals(0)
	})
}

func TestARevertShowsItsReachAndUndoesNothingAfterItsRequest(t *testing.T) {
	bubble(t, func(t *testing.T) {
		b := &revertCluster{testCluster: newCluster(t, options{disk: "continuous", custodians: true, config: withAuditFile(t)})}
		as := b.createWithApprovals(2, sysapi.Grant{Name: "script", Actions: []string{"deposit", "update", "erase"}, AllFields: true})
		var people [3]deposited
		for i := range people {
			people[i] = b.deposit(withName("Ada"), as...)
		}
		damaged, scheduled, leaver := people[0], people[1], people[2]
		b.save()
		from := b.tick()
		b.callSubject("PATCH", damaged, "", withName("undefined"), as...).want(t, 200, "")
		b.scheduleErasure(scheduled, as...)
		for _, d := range people {
			b.order.People = append(b.order.People, sysapi.Damage{ID: d.ID, Principal: "script", First: from, Last: from.Add(24 * time.Hour)})
		}
		_, refusal := b.revert(b.backup.data)
		b.approveRefused(fmt.Sprint(refusal))
		end := b.node.DirectoryView().Approvals[0].At + 1
		for _, want := range []string{
			"changes by script from " + from.UTC().Format(time.RFC3339) + " to " + time.Unix(end, 0).UTC().Format(time.RFC3339),
			"3 listed, 1 reverted, 1 erasures cancelled", "cover the whole list",
		} {
			if !strings.Contains(refusal.Error(), want) {
				t.Errorf("got %v, want %q", refusal, want)
			}
		}
		<-time.After(2 * time.Second)
		b.scheduleErasure(leaver, as...)
		b.wantResults(map[deposited]string{damaged: "display_name", scheduled: "cancelled", leaver: "erasure-stands"})
		b.callSubject("PATCH", damaged, "", withName("corrected"), as...).want(t, 200, "")
		b.scheduleErasure(scheduled, as...)
		b.wantResults(map[deposited]string{damaged: "changed-since", scheduled: "erasure-stands", leaver: "erasure-stands"})
		if done := must[sysapi.Reverted](t)(b.revert(b.backup.data)); done.PeriodEnd.Unix() != end {
			t.Errorf("the operator is told the end %v, want %v", done.PeriodEnd, time.Unix(end, 0))
		}

		b.order.Parts = []string{sysapi.DamageHash(b.order.People), strings.Repeat("a", 64)}
		b.wantRefusal(b.backup.data, "cover only the part "+b.order.Parts[0][:12]+", one of 2")
	})
}

package node_test

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

func (h *testNode) replace(d deposited, subject string, headers ...string) response {
	return h.callWithRetry("PUT", "/v1/subjects/"+d.ID+"/source?replace=true", sourceMember(issuer, subject), headers...)
}

func (h *testNode) takeSource(d, from deposited, subject string) response {
	return h.callWithRetry("PUT", "/v1/subjects/"+d.ID+"/source?replace=true&take_from="+from.ID, sourceMember(issuer, subject))
}

func (h *testNode) releaseSources(d deposited) {
	h.t.Helper()
	if err := h.node.ReleaseSources(h.t.Context(), idOf(h.t, d.ID)); err != nil {
		h.t.Fatal(err)
	}
}

func TestReplacingASourceGivesTheNewLoginThePersonsPseudonyms(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withTwoShops)
		logIn := func(status int, issuer, subject string) (ids [2]deposited) {
			t.Helper()
			for i, domain := range []string{"default", "shop"} {
				ids[i].ID = h.post("", status, fmt.Sprintf(`{"issuer":%q,"subject":%q,"domain":%q,"fields":{"display_name":"Ada"}}`, issuer, subject, domain)).ID
			}
			return ids
		}
		for i := range 4 { // the replaced source created the person or was tied later, and the new one is unused or used
			old, fresh, issuers := fmt.Sprint("old", i), fmt.Sprint("new", i), []string{issuer, "second"}
			person := logIn(201, issuers[i%2], old)
			h.tie(person[0], sourceMember(issuers[1-i%2], old)).want(t, 200, "")
			var second [2]deposited
			if i >= 2 {
				second = logIn(201, issuer, fresh)
				h.replace(person[1], fresh).want(t, 409, "conflict").wantText(t, "--take-from")
				h.takeSource(person[1], person[0], fresh).want(t, 409, "conflict")
				h.takeSource(person[1], second[1], "mistyped").want(t, 409, "conflict").wantText(t, "nothing to take")
				h.takeSource(person[1], second[1], fresh).want(t, 200, "")
			}
			h.replace(person[1], fresh, asShop...).want(t, 403, "denied")
			h.replace(person[1], fresh).want(t, 200, "")
			h.replace(person[0], fresh).want(t, 200, "")
			if i >= 2 {
				h.call("DELETE", "/v1/subjects/"+second[0].ID+"?block_source=true", "").want(t, 200, "")
			}
			if got := logIn(201, issuer, old); got[0] == person[0] || got[1] == person[1] {
				t.Errorf("%d: the old login finds the person", i)
			}
			if logIn(200, issuer, fresh) != person || logIn(200, "second", old) != person {
				t.Errorf("%d: a login has lost the person", i)
			}
		}
		if lines := h.node.AuditLines(); !strings.Contains(lines, `"replace-source"`) || !strings.Contains(lines, `"source-takeover"`) {
			t.Error("the audit log lacks the replacement")
		}

		person, held, erased := logIn(201, issuer, "a"), logIn(201, issuer, "held"), logIn(201, issuer, "erased")
		h.call("PATCH", "/v1/subjects/"+held[0].ID+"/flags", `{"hold":true}`).want(t, 200, "")
		h.call("DELETE", "/v1/subjects/"+erased[0].ID+"?block_source=true", "").want(t, 200, "")
		for i, got := range []response{h.takeSource(person[0], held[0], "held"), h.replace(person[0], "erased"), h.takeSource(person[0], logIn(200, issuer, "new0")[0], "new0"), h.replace(held[0], "a"), h.replace(erased[0], "a")} {
			if got.status/100 != 4 {
				t.Errorf("refusal %d: got %d", i, got.status)
			}
		}
		if logIn(200, issuer, "a") != person || logIn(200, issuer, "held") != held {
			t.Error("a refusal has changed somebody")
		}
	})
}

func TestReplacingASourceTakesAnApproval(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := newCluster(t, options{disk: "continuous", custodians: true})
		as := h.createWithApprovals(2, sysapi.Grant{Name: "officer", Actions: []string{"deposit", "rights"}, AllFields: true, AllIssuers: true})
		person := h.post("", 201, upsertBody("old", "", "Ada"), as...)
		refusal := h.replace(person, "new", as...).want(t, 409, "approval-needed")
		h.post("/lookup", 200, sourceMember(issuer, "old"), as...)
		if _, err := h.node.Operators().Decide(t.Context(), "access-1", regexp.MustCompile(`sha256:\w+`).FindString(refusal.body), false); err != nil {
			t.Fatal(err)
		}
		h.replace(person, "another", as...).want(t, 409, "approval-needed")
		h.replace(h.post("", 201, upsertBody("other", "", "Bob"), as...), "new", as...).want(t, 409, "approval-needed")
		h.replace(person, "new", as...).want(t, 200, "")
	})
}

func TestARefusedReplacementIsInTheHistoryOfTheSourcesOwner(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		owner := h.post("", 201, upsertBody("s1", "", "Bea"))
		h.replace(h.deposit(ada), "s1").want(t, 409, "conflict")
		if got := h.callsOf(owner, "source-check"); got != 1 {
			t.Errorf("the history has %d checks, want one", got)
		}
	})
}

func TestTakingASourceIsRefusedIfEitherPersonAwaitsErasure(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		first := h.logIn(201, "old")
		second := h.logIn(201, "new")
		for d, kind := range map[deposited]string{first: "erased", second: "conflict"} {
			h.scheduleErasure(d)
			h.takeSource(first, second, "new").want(t, 409, kind).wantText(t, "erase --cancel")
			h.cancelErasure(d)
		}
		if h.logIn(200, "old") != first || h.logIn(200, "new") != second {
			t.Error("a refusal has moved a login")
		}
	})
}

func TestTakingASourceLosesNoRestrictionOrObjection(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		for _, interrupted := range []bool{false, true} {
			who := fmt.Sprint(interrupted)
			first := h.logIn(201, "oldest-"+who)
			second := h.logIn(201, "old-"+who)
			third := h.logIn(201, who)
			h.setFlags(second, `{"restrictions":{"*":true}}`)
			h.setFlags(third, `{"objections":{"display":true}}`)
			if interrupted {
				h.releaseSources(third)
			}
			for range 2 {
				h.takeSource(second, third, who).want(t, 200, "")
			}
			h.takeSource(first, second, who).want(t, 200, "")
			got := h.callSubject("GET", first, "/flags", "")
			got.wantText(t, `"restrictions":{"*"`)
			got.wantText(t, `"objections":{"display"`)
		}
	})
}

func TestTakingASourceShowsNoValueAgainThatWasErasedWithAReceipt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		erase := func(d deposited) {
			<-time.After(time.Second)
			h.callSubject("DELETE", d, "/fields?fields=email", "").want(t, 200, "")
		}
		first := h.logIn(201, "oldest")
		second := h.logIn(201, "old")
		third := h.logIn(201, "new")
		erase(second)
		h.callSubject("PATCH", second, "", withEmail("new@example.org")).want(t, 200, "")
		erase(third)
		for _, pair := range [][2]deposited{{second, third}, {first, second}} {
			h.takeSource(pair[0], pair[1], "new").want(t, 409, "conflict").wantText(t, "--field email")
			erase(pair[0])
			h.takeSource(pair[0], pair[1], "new").want(t, 200, "")
		}

		t.Log("an ordinary edit is no receipt")
		edited := h.logIn(201, "edited")
		h.callSubject("PATCH", edited, "", `{"fields":{"email":null}}`).want(t, 200, "")
		h.takeSource(h.logIn(201, "before"), edited, "edited").want(t, 200, "")
	})
}

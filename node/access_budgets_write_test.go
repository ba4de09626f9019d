package node_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// withScript adds a caller of the domain shop with hourly budgets for changes and erasures.
func withScript(changes, erasures int) func(*node.Config) {
	return func(cfg *node.Config) {
		withOperators(cfg)
		cfg.Domains = []string{"shop", "clinic"}
		cfg.Principals = append(cfg.Principals, node.Principal{Name: "script", Token: []byte("token-script"), Grant: directory.Grant{
			Actions: []actions.Action{actions.Deposit, actions.Update, actions.Erase, actions.Delegate},
			Form:    directory.FormPlain, AllFields: true, AllIssuers: true, Domains: node.DomainNumbers(1),
			ChangeBudgets: []directory.Budget{{People: changes, Seconds: 3600}}, EraseBudgets: []directory.Budget{{People: erasures, Seconds: 3600}}}})
	}
}

// namedIn returns a deposit in a domain. more are further members, each with a comma after it.
func namedIn(domain, name, more string) string {
	return `{` + more + `"domain":"` + domain + `",` + withName(name)[1:]
}

func TestSpentWriteBudgetsRefuseOnlyWhatWouldChangeStoredPeople(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, as := mustStart(t, withScript(1, 1)), asCaller("script")
		add := func(more string) deposited { return h.deposit(namedIn("shop", "Ada", more)) }
		changed, gone, held, lapsed, draft := add(""), add(""), add(""), add(`"ttl":"2s",`), add(`"provisional":true,`)
		kept, foreign := h.upsert(201, upsertBody("kept", "shop", "Ada")), h.upsert(201, upsertBody("both", "clinic", "Ada"))
		secondary, imported, goneBefore := h.post("", 201, upsertBody("both", "shop", "Ada")), deposited{ID: newID()}, add("")
		h.setFlags(held, `{"hold":true}`)
		h.callSubject("DELETE", goneBefore, "", "").want(t, 200, "")
		<-time.After(5 * time.Second) // on the fake clock

		put, patch := namedIn("shop", "Eve", ""), withName("Eve")
		batch := func(id string) string {
			return `{"subjects":[` + put + "," + namedIn("shop", "Eve", `"id":"`+id+`",`) + "]}"
		}
		for i, c := range []struct {
			method, path, body string
			status             int
		}{
			{"DELETE", held.ID, "", 409},
			{"PATCH", changed.ID, patch, 200},
			{"DELETE", gone.ID, "", 200},
			// Both budgets are spent now.
			{"PUT", kept.ID, put, 429},
			{"PUT", secondary.ID, put, 429},
			{"PATCH", kept.ID, patch, 429},
			{"PATCH", secondary.ID, patch, 429},
			{"PATCH", kept.ID, `{"fields":{"display_name":null}}`, 429},
			{"PATCH", kept.ID, `{"ttl":"1s","fields":{"display_name":"Ada"}}`, 429},
			{"POST", "batch", batch(kept.ID), 429},
			{"PUT", "by-source", upsertBody("kept", "shop", "Eve"), 429},
			{"DELETE", kept.ID, "", 429},
			{"DELETE", changed.ID + "/fields?fields=email", "", 429},

			{"PUT", changed.ID, put, 200},
			{"PUT", newID(), put, 201},
			{"PUT", lapsed.ID, put, 201},
			{"POST", "batch", batch(newID()), 200},
			{"PUT", "by-source", upsertBody("new", "shop", "Eve"), 201},
			{"POST", "by-source", upsertBody("kept", "shop", "Eve"), 200},
			{"PATCH", draft.ID, patch, 200},
			{"DELETE", draft.ID, "", 200},
			{"DELETE", goneBefore.ID, "", 200},
			{"PUT", goneBefore.ID, put, 409},
			{"PUT", foreign.ID, put, 409},
			{"PATCH", foreign.ID, patch, 404},
			{"DELETE", foreign.ID, "", 404},
			{"DELETE", newID(), "", 404},
		} {
			a := h.call(c.method, "/v1/subjects/"+c.path, c.body, as...)
			if a.status != c.status || c.status == 429 && (!strings.Contains(a.body, "principals budget script --") || a.header.Get("Retry-After") == "") {
				t.Errorf("request %d: got %d %s, want %d", i, a.status, a.body, c.status)
			}
		}
		for range 2 { // an import that resumes
			if a := h.callSubject("PUT", imported, "", put, append(as, "Idempotency-Key", "k")...); a.status > 201 {
				t.Errorf("a repeated creation: %s", a.body)
			}
		}
		if a := h.call("POST", "/v1/subjects/batch", batch(secondary.ID), as...); !strings.Contains(a.body, "/problems/budget") {
			t.Errorf("a batch with a secondary pseudonym: %s", a.body)
		}
		grant := h.mint(`"write":true,"ids":["`+kept.ID+`"],"fields":["display_name"]`, as...)
		if a := h.browserListener().callSubject("PATCH", kept, "", patch, grant.headers()...).want(t, 429, "budget"); strings.Contains(a.body, "script") {
			t.Errorf("a browser learns its minter: %s", a.body)
		}
		h.wantValues(kept, "Ada")
		h.wantValues(secondary, "Ada")

		if !strings.Contains(h.node.AuditLines(), `"outcome":"budget"`) {
			t.Error("the audit log has no refusal")
		}
		if got := fmt.Sprint(h.principal("script").Used); got != "[{1/1h 1 0 change} {1/1h 1 0 erase}]" {
			t.Errorf("used: %s", got)
		}
		if page := h.call("GET", "/metrics", "").body; !strings.Contains(page, `cloakroom_unusual_writes{principal="script"} 2`) {
			t.Error("the metrics lack the two spent budgets")
		}
		if !advises(t, h.node, " --to now`") {
			t.Error("the advised audit query lacks --to, which it needs")
		}
		h.withApproval(h.updateGrant("script", sysapi.GrantChange{EraseBudgets: []string{"2/1h"}}))
		h.callSubject("DELETE", kept, "", "", as...).want(t, 200, "")
		h.callSubject("DELETE", changed, "", "", as...).want(t, 429, "budget")
	})
}

func TestAnEraseBudgetHoldsOverNodesThatAreAskedAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, shards: 1, config: withScript(1, 5)})
		var people []deposited
		for range 12 {
			people = append(people, s.deposit(namedIn("shop", "Ada", "")))
		}
		s.nodes["n3"].callSubject("DELETE", people[0], "", "", asCaller("script")...).want(t, 200, "")
		s.kill("n3")
		var erased atomic.Int32
		var callers sync.WaitGroup
		for i, d := range people {
			callers.Go(func() { // ends with its call
				if s.list()[i%2].callWithRetry("DELETE", "/v1/subjects/"+d.ID, "", asCaller("script")...).status == 200 {
					erased.Add(1)
				}
			})
		}
		if callers.Wait(); erased.Load() != 5 {
			t.Errorf("%d people were erased, want 5", erased.Load())
		}
	})
}

func TestLooserWriteLimitsNeedASecondPerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h, limit := mustStart(t, withOperators), []string{"9/1h"}
		h.createWithApprovals(2, sysapi.Grant{Name: "app", Actions: []string{"schedule-erase"}, EraseBudgets: limit, ChangeBudgets: limit})
		h.wantRequest(h.updateGrant("app", sysapi.GrantChange{EraseDelay: "6d"}), "erase delay: 6d (was 7d)")
		h.wantRequest(h.updateGrant("app", sysapi.GrantChange{EraseBudgets: []string{"9/1m"}}), "erase budgets: 9/1m (was 9/1h)")
		h.wantRequest(h.updateGrant("app", sysapi.GrantChange{ChangeBudgets: []string{"none"}}), "change budgets: none (was 9/1h)")
		for _, delay := range []string{"0s", "-1h", "366d", "soon"} {
			wantRefusal(t, delay, h.updateGrant("app", sysapi.GrantChange{EraseDelay: delay})(), cloakroom.ErrSchema, "1s to 365d")
		}
		for _, err := range []error{
			h.updateGrant("app", sysapi.GrantChange{EraseDelay: "8d", EraseBudgets: []string{"8/1h"}})(),
			// These changes leave the limits as they are.
			h.updateGrant("app", sysapi.GrantChange{Form: "masked"})(),
			h.node.Operators().SetBudgets(t.Context(), "access-1", "app", sysapi.BudgetChange{Budgets: limit}),
		} {
			if err != nil {
				t.Error(err)
			}
		}
		if p := h.principal("app"); fmt.Sprint(p.EraseBudgets, p.ChangeBudgets, p.EraseDelay) != "[8/1h] [9/1h]8d" || !p.AllFields {
			t.Errorf("got the grant %+v", p.Grant)
		}
	})
}

package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// withActorBudget adds a service that must name its actors. The budgets are in people per hour.
func withActorBudget(perActor, total int) func(*node.Config) {
	return func(cfg *node.Config) {
		cfg.Principals = append(cfg.Principals, node.Principal{Name: "ward", Token: []byte("token-ward"), Grant: directory.Grant{
			Actions: []actions.Action{actions.Resolve, actions.Read, actions.Deposit, actions.Update, actions.Erase, actions.Rights, actions.SchemaRead},
			Form:    directory.FormPlain, AllFields: true, AllDomains: true, AllIssuers: true, RequireActor: true,
			Budgets: []directory.Budget{{People: total, Seconds: 3600}}, ActorBudgets: []directory.Budget{{People: perActor, Seconds: 3600}}}})
	}
}

func asActor(actor string) []string {
	return []string{"Authorization", "Bearer token-ward", "Cloakroom-Actor", actor}
}

// resolvePartial resolves with partial_budget, and checks that only the first fit ids are served.
func (h *testNode) resolvePartial(fit int, ids []string, as ...string) response {
	h.t.Helper()
	var got struct {
		Subjects   map[string]any
		Missing    []string
		OverBudget []string `json:"over_budget"`
	}
	backwards := slices.Clone(ids)
	slices.Reverse(backwards)
	a := h.callWithRetry("POST", "/v1/resolve", `{"partial_budget":true,`+resolveBody(`"display_name"`, backwards...)[1:], as...).want(h.t, 200, "")
	a.decode(h.t, &got)
	if got.OverBudget == nil || len(got.Subjects)+len(got.Missing) != fit || !slices.Equal(slices.Sorted(slices.Values(got.OverBudget)), slices.Sorted(slices.Values(ids[fit:]))) {
		h.t.Fatalf("got %s, want the first %d of %v", a.body, fit, ids)
	}
	return a
}

func TestPartialBudgetServesPeopleAlreadyCounted(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 2, withReception(3), withShards(1))
		h := nodes[0]
		ids := append(h.depositAll([]string{ada, ada}), newID())
		ids = append(ids, h.depositAll([]string{ada, ada})...)
		h.resolvePartial(3, ids[:3], asReception...)
		h.callWithRetry("DELETE", "/v1/subjects/"+ids[1], "").want(t, 200, "")
		for _, h := range nodes { // the second has not shown anybody yet
			if a := h.resolvePartial(2, []string{ids[0], ids[1], ids[3]}, asReception...); a.header.Get("Retry-After") == "" || strings.Count(a.body, "Ada") != 1 {
				t.Errorf("got %v %s", a.header, a.body)
			}
			if a := h.resolvePartial(3, ids, asReception...); a.header.Get("Retry-After") != "" {
				t.Error("a request that never fits has Retry-After")
			}
			h.resolvePartial(0, ids[3:], asReception...)
		}
		h.callWithRetry("POST", "/v1/resolve", resolveBody(`"display_name"`, ids[0], ids[3]), asReception...).want(t, 429, "budget")
		h.wantReaders(ids[3], "")
		if !strings.Contains(h.node.AuditLines(), `"over_budget":2`) || strings.Count(h.logs.String(), "a principal is at its budget") != 1 {
			t.Errorf("the audit log or the log is silent, or repeats itself:\n%s", h.logs)
		}
		if warnings := fmt.Sprint(h.node.Operators().OwnWarnings()); !strings.Contains(warnings, "reception is at its budget 3/1h") {
			t.Errorf("warnings: %s", warnings)
		}
	})
}

func TestPartialBudgetServesTheFirstNewPeopleThatFit(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withActorBudget(4, 9))
		ids := h.depositAll(slices.Repeat([]string{ada}, 12))
		pick := func(at ...int) (picked []string) {
			for _, i := range at {
				picked = append(picked, ids[i])
			}
			return picked
		}
		served := func(actor string, at ...int) (got []int) {
			body := h.callWithRetry("POST", "/v1/resolve", `{"partial_budget":true,`+resolveBody(`"display_name"`, pick(at...)...)[1:], asActor(actor)...).want(t, 200, "").body
			return slices.DeleteFunc(at, func(i int) bool { return !strings.Contains(body, ids[i]+`":`) })
		}
		got := fmt.Sprint(served("anna", 0, 1), served("anna", 2, 3, 4, 0), served("anna", 4, 1), // her own budget
			served("bert", 4, 5, 6, 7, 8, 9),                      // more than a whole budget
			served("cleo", 9, 10, 11, 0), served("dora", 8, 9, 1)) // the service's budget
		if want := "[0 1] [2 3 0] [1] [4 5 6 7] [9 0] [9 1]"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
		h.wantReaders(ids[10], "")
		if lines := h.node.AuditLines(); strings.Count(lines, `"over_budget":1`) != 3 || strings.Count(lines, `"over_budget":2`) != 2 {
			t.Errorf("the audit log does not count the people who were left out:\n%s", lines)
		}
	})
}

func TestEachActorHasABudgetOverAllNodes(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 2, withActorBudget(2, 5), withShards(1))
		ids := nodes[0].depositAll(slices.Repeat([]string{ada}, 8))
		nodes[0].resolvePartial(2, ids[:2], asActor("anna")...)
		for i := range 10 {
			a := nodes[i%2].callWithRetry("GET", "/v1/subjects/"+newID(), "", asActor("anna")...).want(t, 429, "budget")
			if !strings.Contains(a.body, "2/1h of this actor") {
				t.Errorf("got %s", a.body)
			}
		}
		nodes[1].resolvePartial(1, ids[1:3], asActor("anna")...)
		nodes[1].resolvePartial(2, ids[2:4], asActor("bert")...)                                                                             // anna's refused calls have cost the service nothing
		nodes[1].callWithRetry("POST", "/v1/resolve", resolveBody(`"display_name"`, ids[4:6]...), asActor("cleo")...).want(t, 429, "budget") // the service has room for one
		nodes[1].callWithRetry("POST", "/v1/resolve", resolveBody(`"display_name"`, ids[6:8]...), asActor("dora")...).want(t, 429, "budget")
		nodes[1].resolvePartial(2, ids[:2], asActor("dora")...) // dora was not charged for that refusal
		nodes[1].resolvePartial(0, ids[6:7], asActor("bert")...)
		nodes[1].resolvePartial(1, ids[7:8], asActor("emil")...) // bert's refusal has left the last place free
		await(t, "the auditor learns who was refused", func() bool {
			return quoted(nodes[0].node.Trail().Seen(t.Context(), "ward", time.Time{}, time.Time{}, nil).RefusedActors) == `["anna","bert","cleo","dora"]`
		})
	})
}

func TestAnActorIsRequiredAndChecked(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withActorBudget(10, 10))
		id := h.deposit(ada).ID
		for _, path := range []string{"", "/flags", "/report"} {
			if a := h.call("GET", "/v1/subjects/"+id+path, "", asActor("")[:2]...).want(t, 403, "denied"); !strings.Contains(a.body, "Cloakroom-Actor") {
				t.Errorf("got %s", a.body)
			}
		}
		h.call("GET", "/v1/schema", "", asActor("")[:2]...).want(t, 200, "")
		for _, actor := range []string{"", strings.Repeat("x", 257), strings.Repeat("x", 10_000), "a\tb", "a\u0085b", "M\xfcller"} {
			if a := h.call("GET", "/v1/subjects/"+id, "", asActor(actor)...); a.status != 400 || !strings.Contains(a.body, "1 to 256 bytes of UTF-8") {
				t.Errorf("%.20q: got %d %s", actor, a.status, a.body)
			}
		}
	})
}

func TestThePersonsHistoryNamesTheActor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withActorBudget(10, 10), func(cfg *node.Config) { cfg.Domains = []string{"shop"} })
		const anna, bert = `Anna "Müller" <b>`, "staff-4711"
		do := func(actor, method, path, body string) response {
			t.Helper()
			return h.call(method, path, body, asActor(actor)...)
		}
		var first, secondary deposited
		do(anna, "POST", bySource, upsertBody("s", "", "Ada")).decode(t, &first)
		do(bert, "POST", bySource, upsertBody("s", "shop", "Ada")).decode(t, &secondary)
		other := h.deposit(ada)
		for _, actor := range []string{anna, anna, bert} {
			do(actor, "POST", "/v1/resolve", resolveBody(`"display_name"`, first.ID))
		}
		do(bert, "POST", bySource+"/lookup", sourceMember(issuer, "s"))
		do(anna, "PATCH", "/v1/subjects/"+secondary.ID, ada)
		do(anna, "PATCH", "/v1/subjects/"+other.ID, ada)
		do(bert, "PATCH", "/v1/subjects/"+first.ID+"/flags", `{"hold":true}`)
		do(anna, "DELETE", "/v1/subjects/"+first.ID, "")
		do(bert, "PATCH", "/v1/subjects/"+first.ID+"/flags", `{"hold":false}`)
		if seen := h.reportOn(first).SeenBy; len(seen) != 1 {
			t.Errorf("seen_by has more than the reads of the service: %+v", seen)
		}
		do(anna, "DELETE", "/v1/subjects/"+first.ID, "")
		do(bert, "POST", "/v1/subjects/batch", `{"subjects":[{"id":"`+first.ID+`",`+ada[1:]+`,`+ada+`]}`)

		do(bert, "POST", "/v1/subjects/sources", `{"issuer":"i","subjects":[{"id":"`+first.ID+`","subject":"a"},{"id":"`+other.ID+`","subject":"b"}]}`)

		tell := func(actor string) string {
			found := h.node.Trail().History(t.Context(), idOf(t, secondary.ID), sysapi.ReadersQuery{Actor: actor})
			var rows []string
			for _, r := range found.Reads {
				rows = append(rows, r.Action+" "+r.Actor)
			}
			for _, c := range found.History {
				rows = append(rows, c.Action+" "+c.Actor+" "+c.Outcome)
			}
			return strings.NewReplacer(anna, "A", bert, "B").Replace(fmt.Sprint(found.Gaps, found.HistoryGaps, " ", strings.Join(rows, ", ")))
		}
		for actor, want := range map[string]string{
			"":     "[] [] resolve A, resolve B, report , deposit A ok, deposit B ok, lookup B ok, update A ok, hold B ok, erase A held, lift-hold B ok, erase A ok, deposit B intent, tie B intent",
			anna:   "[] [] resolve A, deposit A ok, update A ok, erase A held, erase A ok",
			"Anna": "[] [] ",
		} {
			if got := tell(actor); got != want {
				t.Errorf("%q:\n got %s\nwant %s", actor, got, want)
			}
		}
		seen := h.node.Trail().SeenByActor(t.Context(), sysapi.SeenQuery{Actor: anna, From: time.Now().Add(-time.Hour), To: time.Now().Add(time.Hour)}, nil)
		if at := slices.IndexFunc(seen.People, func(p sysapi.SeenPerson) bool { return p.ID == other.ID }); len(seen.People) != 3 || at < 0 || quoted(seen.People[at].Actions) != `["update"]` {
			t.Errorf("by actor: %+v", seen)
		}
		if seen := h.node.Trail().Seen(t.Context(), "ward", time.Time{}, time.Time{}, nil); len(seen.People) != 1 {
			t.Errorf("a query by principal lists more than reads: %+v", seen)
		}
		for _, secret := range []string{"Müller", bert, first.ID} {
			if strings.Contains(h.node.AuditLines()+h.logs.String(), secret) {
				t.Errorf("a log has %q in clear", secret)
			}
		}
	})
}

func TestAnEncodedActorIsTheSameActor(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withActorBudget(1, 9))
		encoded := func(actor string) []string {
			return []string{"Authorization", "Bearer token-ward", "Cloakroom-Actor-Encoded", actor}
		}
		read := func(headers ...string) response {
			return h.callWithRetry("GET", "/v1/subjects/"+newID(), "", headers...)
		}
		read(asActor("jürgen m")...).want(t, 404, "not-found")
		read(encoded("j%C3%B6rgen+m")...).want(t, 404, "not-found")
		for _, same := range [][]string{encoded("j%C3%BCrgen+m"), encoded("j%c3%bcrgen%20m"), append(encoded("j%C3%BCrgen+m"), "Cloakroom-Actor", "jürgen m")} {
			read(same...).want(t, 429, "budget")
		}
		for _, bad := range []string{"j%FCrgen", "j?rgen", "jürgen", "100%", "a%0Ab", strings.Repeat("%61", 257)} {
			read(encoded(bad)...).want(t, 400, "malformed")
		}
		read(append(encoded("mallory"), "Cloakroom-Actor", "anna")...).want(t, 400, "malformed")
	})
}

func TestActorsWithOneBudgetKeyShareABudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withActorBudget(1, 9))
		read := func(encoded string, more ...string) response {
			headers := append([]string{"Authorization", "Bearer token-ward", "Cloakroom-Actor-Encoded", encoded}, more...)
			return h.callWithRetry("GET", "/v1/subjects/"+newID(), "", headers...)
		}
		read("anna%%first-key").want(t, 404, "not-found")
		read("bert%%first-key").want(t, 429, "budget")
		read("bert%%second-key").want(t, 404, "not-found")
		read("anna%%").want(t, 400, "malformed")
		read("%%third-key").want(t, 400, "malformed")
		read("anna%%third-key", "Cloakroom-Actor", "anna").want(t, 400, "malformed") // a proxy's user cannot choose a budget
		if strings.Contains(h.node.AuditLines()+h.logs.String(), "first-key") {
			t.Error("a log has the budget key")
		}
	})
}

package node_test

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func withUniqueEmail(cfg *node.Config) { cfg.Schema[1].Unique = true }

func withEmail(email string) string { return `{"fields":{"email":"` + email + `"}}` }

func sourceWithEmail(who, domain, email string) string {
	return strings.Replace(upsertBody(who, domain, "Ada"), `"fields":{`, `"fields":{"email":"`+email+`",`, 1)
}

func TestAUniqueValueHasOnePerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail, withTwoShops)
		taken := func(a response) {
			t.Helper()
			if a.want(t, 409, "value-taken"); !strings.Contains(a.body, "field email") || strings.Contains(a.body, "@") {
				t.Errorf("the problem says %s", a.body)
			}
		}
		a, b := h.deposit(withEmail("a@example.org"), "Idempotency-Key", "k"), h.deposit(withEmail("b@example.org"))
		records := h.node.Records()
		if again := h.deposit(withEmail("a@example.org"), "Idempotency-Key", "k"); again != a {
			t.Error("a retry made another person")
		}
		taken(h.call("POST", "/v1/subjects", withEmail("A@Example.org")))
		taken(h.callSubject("PUT", b, "", withEmail("a@example.org")))
		taken(h.callSubject("PATCH", b, "", withEmail("a@example.org")))
		taken(h.call("PUT", bySource, sourceWithEmail("s", "shop", "a@example.org"), asShop...))
		h.callSubject("PUT", a, "", withEmail("A@example.org")).want(t, 200, "")
		h.callSubject("PUT", a, "", withEmail("a@example.org"), ifMatch(a.Version)...).want(t, 412, "version")
		if got := h.node.Records(); got != records {
			t.Errorf("%d records are left over", got-records)
		}

		h.setFlags(a, `{"restrictions":{"support":true}}`)
		taken(h.call("POST", "/v1/subjects", withEmail("a@example.org")))
		h.callSubject("PATCH", a, "", withEmail("c@example.org")).want(t, 200, "")
		h.callSubject("PATCH", b, "", withEmail("a@example.org")).want(t, 200, "")
		h.callSubject("DELETE", b, "", "").want(t, 200, "")
		h.upsert(201, sourceWithEmail("s", "shop", "a@example.org"))
		secondary := h.upsert(201, sourceWithEmail("s", "clinic", "a@example.org"))
		h.callSubject("PUT", secondary, "", `{"domain":"clinic","fields":{"email":"a@example.org"}}`, asClinic...).want(t, 200, "")
		h.post("", 200, sourceWithEmail("s", "shop", "c@example.org")) // it stores nothing

		var batch struct {
			Results []struct{ Problem struct{ Type string } }
		}
		items := []string{withEmail("d@example.org"), withEmail("c@example.org"), withEmail("D@example.org"), withName("Eve"), withEmail("d@example.org")}
		h.call("POST", "/v1/subjects/batch", `{"subjects":[`+strings.Join(items, ",")+`]}`).want(t, 200, "").decode(t, &batch)
		if got := strings.ReplaceAll(fmt.Sprint(batch.Results), "/problems/value-", ""); got != "[{{}} {{taken}} {{taken}} {{}} {{taken}}]" {
			t.Errorf("a batch: %s", got)
		}
	})
}

func TestARepeatedWriteGetsItsFirstAnswerWhenItsValueIsTaken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withUniqueEmail)
		for i, route := range []string{"POST /v1/subjects", "POST /v1/subjects/batch", "PUT /v1/subjects/", "PATCH /v1/subjects/", "PUT " + bySource} {
			method, path, _ := strings.Cut(route, " ")
			email := fmt.Sprint(i, "@example.org")
			body := withEmail(email)
			switch {
			case path == bySource:
				body = sourceWithEmail("s", "", email)
				h.upsert(201, body)
			case strings.HasSuffix(path, "batch"):
				body = `{"subjects":[` + body + `]}`
			case strings.HasSuffix(path, "/"):
				path += h.deposit(withName("Ada")).ID
			}
			first := h.callWithRetry(method, path, body, "Idempotency-Key", email)
			d := deposited{ID: anyID.FindString(first.body)}
			h.callSubject("PATCH", d, "", withEmail("new-"+email)).want(t, 200, "")
			other := h.deposit(withEmail(email))
			if again := h.callWithRetry(method, path, body, "Idempotency-Key", email); again.status != first.status || again.body != first.body {
				t.Errorf("%s: got %d %s, want %d %s", route, again.status, again.body, first.status, first.body)
			}
			h.wantFound(hasEmail(email), only(other))
			h.wantFound(hasEmail("new-"+email), only(d))
		}
	})
}

func TestWritingATakenValueChargesTheBudgetAndShowsInItsOwnersHistory(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withSearchingReception(3)(cfg)
			cfg.Principals[len(cfg.Principals)-1].Grant.Actions = []actions.Action{actions.Deposit, actions.Update}
		})
		owner, others := h.deposit(ada), h.depositAll(slices.Repeat([]string{withName("Bea")}, 3))
		for range 3 { // one person in all
			h.call("PUT", "/v1/subjects/"+newID(), ada, asReception...).want(t, 409, "value-taken")
		}
		for i, problem := range []string{"value-taken", "value-taken", "budget"} {
			if a := h.callWithRetry("PATCH", "/v1/subjects/"+others[i], ada, asReception...); a.problem() != "/problems/"+problem {
				t.Errorf("attempt %d: got %s, want %s", i, a.problem(), problem)
			}
			h.wantValues(deposited{ID: others[i]}, "Bea")
		}
		checks := slices.DeleteFunc(h.historyOf(owner), func(c sysapi.HistoryEntry) bool { return c.Principal != "reception" })
		if len(checks) != 6 || checks[5].Action != "unique-check" || checks[5].Outcome != "value-taken" || !slices.Equal(checks[5].Fields, []string{"email"}) {
			t.Errorf("the owner's history has %+v, want six checks of the address", checks)
		}
	})
}

func TestABatchOfTakenValuesCostsWhatSingleWritesCost(t *testing.T) {
	t.Run("principal", func(t *testing.T) { testBatchOfTakenValues(t, false) })
	t.Run("actor", func(t *testing.T) { testBatchOfTakenValues(t, true) })
}

func testBatchOfTakenValues(t *testing.T, ofActor bool) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withSearchingReception(10)(cfg)
			grant := &cfg.Principals[len(cfg.Principals)-1].Grant
			grant.Actions = []actions.Action{actions.Deposit, actions.Resolve}
			if ofActor {
				grant.RequireActor, grant.ActorBudgets, grant.Budgets = true, grant.Budgets, nil
			}
		})
		var people []string
		for i := range 30 {
			people = append(people, withEmail(fmt.Sprintf("p%d@example.org", i)))
		}
		ids, as := h.depositAll(people), append([]string{"Cloakroom-Actor", "staff-7"}, asReception...)
		h.callWithRetry("POST", "/v1/subjects", people[29], as...).want(t, 409, "value-taken")
		// A repeated value is charged once, and the last value was charged before.
		items := strings.Join(append([]string{people[0], people[0]}, people...), ",")
		want := strings.Repeat("/problems/value-taken", 2+9) + strings.Repeat("/problems/budget", 20) + "/problems/value-taken"
		for range 2 {
			a := h.call("POST", "/v1/subjects/batch", `{"subjects":[`+items+`]}`, as...)
			if got := regexp.MustCompile(`/problems/[a-z-]+`).FindAllString(a.body, -1); strings.Join(got, "") != want {
				t.Errorf("got %d %v", a.status, got)
			}
		}
		h.call("POST", "/v1/subjects", people[9], as...).want(t, 429, "budget")
		h.call("POST", "/v1/resolve", `{"ids":["`+ids[0]+`"],"fields":["email"]}`, as...).want(t, 429, "budget")
	})
}

func TestAnExpiredValueIsFreeAndNotFound(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		a.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		a.deposit(`{"fields":{"email":"ada@example.org","phone":"+4930123456"}}`)
		held := a.deposit(withEmail("held@example.org"))
		a.setFlags(held, `{"hold":true}`)
		a.call("POST", "/v1/subjects", withEmail("held@example.org")).want(t, 409, "value-taken")
		a.advance(11)
		a.wantFound(hasEmail("ada@example.org"), nil)
		a.wantFound(hasEmail("ada@example.org"), only(a.deposit(ada)))
		a.wantFound(hasEmail("held@example.org"), only(a.deposit(withEmail("held@example.org"))))
	})
}

func TestAPersonCanEnterTheirExpiredValueAgain(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		a.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		a.changeField("phone", map[string]any{"unique": true}).want(t, 200, "")
		patch := func(d deposited, email string, headers ...string) response {
			return a.callSubject("PATCH", d, "", withEmail(email), headers...)
		}
		bySourceWith := func(method, query, email string, headers ...string) response {
			return a.call(method, bySource+query, sourceWithEmail(email, "", email), headers...)
		}
		writes := map[string]func(d deposited, email string) response{
			"patch": func(d deposited, email string) response { return patch(d, email) },
			"patch-if-match": func(d deposited, email string) response {
				return patch(d, email, "If-Match", `"`+d.Version+`"`)
			},
			"put": func(d deposited, email string) response { return a.callSubject("PUT", d, "", withEmail(email)) },
			"put-if-match": func(d deposited, email string) response {
				return a.callSubject("PUT", d, "", withEmail(email), "If-Match", `"`+d.Version+`"`)
			},
			"upsert": func(_ deposited, email string) response { return bySourceWith("PUT", "", email) },
			"upsert-if-match": func(d deposited, email string) response {
				return bySourceWith("PUT", "", email, "If-Match", `"`+d.Version+`"`)
			},
			"login": func(_ deposited, email string) response { return bySourceWith("POST", "?fill=true", email) },
			"batch": func(d deposited, email string) response {
				return a.call("POST", "/v1/subjects/batch", `{"subjects":[{"id":"`+d.ID+`",`+withEmail(email)[1:]+`]}`)
			},
			"taken": func(d deposited, email string) response {
				other := a.deposit(withEmail(email))
				patch(d, email).want(t, 409, "value-taken")
				patch(other, "other@example.org").want(t, 200, "")
				return patch(d, email)
			},
		}
		for round, whole := range []bool{false, true} { // whether the whole person expires
			people := map[string]deposited{}
			for name := range writes {
				if whole && name != "put" && name != "batch" && name != "upsert" {
					continue
				}
				email := fmt.Sprint(name, round, "@example.org")
				d := a.upsert(201, sourceWithEmail(email, "", email))
				if !whole {
					a.callSubject("PATCH", d, "", fmt.Sprintf(`{"fields":{"phone":"+493012345%d"}}`, len(people))).want(t, 200, "").decode(t, &d)
				}
				people[name] = d
			}
			a.advance(11)
			for name, d := range people {
				email := fmt.Sprint(name, round, "@example.org")
				if got := writes[name](d, email); got.status/100 != 2 {
					t.Errorf("%s: got %d %s, want success", email, got.status, got.body)
					continue
				}
				a.call("POST", "/v1/subjects", withEmail(email)).want(t, 409, "value-taken")
			}
		}
	})
}

func TestAPersonCanEnterAValueAgainThatAShorterRetentionEnded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		a := startRetentionNode(t)
		a.changeField("email", map[string]any{"unique": true, "max_retention": "1000h"}).want(t, 200, "")
		d := a.deposit(`{"fields":{"email":"ada@example.org","phone":"+4930123456"}}`)
		a.advance(200)
		a.changeField("email", map[string]any{"max_retention": "100h"}).want(t, 200, "")
		a.advance(26)
		a.wantFields(d, "phone")
		a.callSubject("PATCH", d, "", withEmail("ada@example.org")).want(t, 200, "")
		a.wantFields(d, "email phone")
	})
}

func TestAFieldWithDuplicatesCannotBeMadeUnique(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t)
		ids := h.depositAll([]string{withEmail("a@example.org"), withEmail("A@example.org"), ada, ada, ada, withEmail("b@example.org")})
		unique := map[string]any{"unique": true}
		if a := h.changeField("email", unique).want(t, 422, "schema"); !strings.Contains(a.body, "shared values: 2, people who have them: 5") {
			t.Errorf("the problem says %s", a.body)
		}
		h.changeField("birth_date", unique).want(t, 422, "schema")
		for _, id := range ids[1:4] {
			h.call("DELETE", "/v1/subjects/"+id, "").want(t, 200, "")
		}
		if a := h.changeField("email", unique).want(t, 200, ""); !strings.Contains(a.body, `"unique":true`) || strings.Contains(a.body, "unchecked") {
			t.Errorf("the schema is %s", a.body)
		}
		h.call("POST", "/v1/subjects", ada).want(t, 409, "value-taken")
		h.changeField("email", map[string]any{"unique": nil}).want(t, 200, "")
		h.deposit(ada)
	})
}

func TestRacingWritersOnFiveNodesGetAValueOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		nodes := mustStartCluster(t, 5, withShards(4), withUniqueEmail)
		race := func(write func(h *testNode, i int) response) []int {
			statuses := make([]int, 2*len(nodes))
			var writers sync.WaitGroup
			for i := range statuses {
				writers.Go(func() { statuses[i] = write(nodes[i%len(nodes)], i).status })
			}
			writers.Wait()
			slices.Sort(statuses)
			return statuses
		}
		rounds := 12
		if testing.Short() {
			rounds = 3
		}
		for round := range rounds {
			if round == rounds*2/3 {
				nodes[4].crash()
				nodes = nodes[:4]
			}
			email, login := fmt.Sprint(round, "@example.org"), fmt.Sprint(round, "@login.example.org")
			got := race(func(h *testNode, i int) response {
				return h.callWithRetry("POST", "/v1/subjects", withEmail(email), "Idempotency-Key", fmt.Sprint(round, "-", i))
			})
			if got[0] != 201 || got[1] != 409 || got[len(got)-1] != 409 || len(nodes[0].searchAll(hasEmail(email), linearizable...)) != 1 {
				t.Errorf("people who want one address: %v", got)
			}
			got = race(func(h *testNode, _ int) response {
				return h.callWithRetry("PUT", bySource, sourceWithEmail(login, "", login))
			})
			if got[len(got)-1] > 201 || len(nodes[0].searchAll(hasEmail(login), linearizable...)) != 1 {
				t.Errorf("first logins of one person: %v", got)
			}
		}
	})
}

func TestARefusalNamesTheValueThatSomebodyKeepsAndCostsOnePerson(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, withUniqueEmail, withWritingReception(2), func(cfg *node.Config) { cfg.Schema[4].Unique = true })
		both := func(email, id string) string {
			return `{"fields":{"email":"` + email + `","national_id":"` + id + `"}}`
		}
		h.deposit(both("ada@example.org", "1"))
		h.deposit(both("bea@example.org", "2"))
		h.deposit(`{"provisional":true,` + withEmail("own@example.org")[1:])
		h.callWithRetry("POST", "/v1/subjects", both("ada@example.org", "1"), asReception...).want(t, 409, "value-taken").wantText(t, "email")
		h.callWithRetry("POST", "/v1/subjects", both("own@example.org", "2"), asReception...).want(t, 409, "value-taken").wantText(t, "national_id")
		h.callWithRetry("POST", "/v1/subjects", both("own@example.org", "1"), asReception...).want(t, 429, "budget")
	})
}

func TestTakingOverACanarysValueRaisesItsAlarm(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, withUniqueEmail)
		canary := h.deposit(ada)
		h.addCanary(canary.ID, sysapi.Canary{Name: "ward-7"})
		h.scheduleErasure(canary)
		h.deposit(ada)
		await(t, "the alarm", func() bool { return h.node.Trail().Alarms() == 1 })
	})
}

func TestARefusedSchemaChangeCountsDuplicatesOnlyForACallerWhoCannotGuessByThem(t *testing.T) {
	type actionList = []actions.Action
	callers := map[string]struct {
		grant  directory.Grant
		counts bool
	}{
		"owner":        {directory.Grant{AllFields: true}, true},
		"other-fields": {directory.Grant{Actions: actionList{actions.Deposit}, Fields: []cloakroom.FieldNumber{3}}, true},
		"searcher":     {directory.Grant{Actions: actionList{actions.Deposit, actions.Search}, AllFields: true}, true},
		"masked":       {directory.Grant{Actions: actionList{actions.Deposit, actions.Search}, AllFields: true, Form: directory.FormMasked}, false},
		"depositor":    {directory.Grant{Actions: actionList{actions.Deposit, actions.Resolve}, AllFields: true}, false},
		"updater":      {directory.Grant{Actions: actionList{actions.Update}, AllFields: true}, false},
	}
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			for name, c := range callers {
				c.grant.Actions = append(c.grant.Actions, actions.SchemaWrite)
				c.grant.Form = cmp.Or(c.grant.Form, directory.FormPlain)
				c.grant.AllDomains = true
				cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: c.grant})
			}
		})
		h.depositAll([]string{withName("Bea"), withName("Bea")})
		epoch, fields := h.getSchema()
		schema := fmt.Sprintf(`{"epoch":%d,"fields":%s}`, epoch, strings.Replace(fields, "{", `{"unique":true,`, 1))
		for name, c := range callers {
			a := h.callWithRetry("PUT", "/v1/schema", schema, asCaller(name)...).want(t, 422, "schema")
			if !strings.Contains(a.body, "has duplicates") || strings.Contains(a.body, "shared values: 1") != c.counts {
				t.Errorf("%s gets %s", name, a.body)
			}
		}
	})
}

package node_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

// hits is the response to a search.
type hits struct {
	IDs      []string
	States   []string
	Complete bool
	Cursor   string
	Subjects map[string]map[string]any
}

func withSearch(cfg *node.Config) {
	cfg.Schema[0].Search, cfg.Schema[1].Search, cfg.Schema[2].Search = directory.Partial, directory.Exact, directory.Exact
}

func quoted(v any) string {
	text, _ := json.Marshal(v)
	return string(text)
}

func contains(words string) string { return `"field":"display_name","contains":` + quoted(words) }
func hasEmail(email string) string { return `"field":"email","equals":` + quoted(email) }
func withName(name string) string  { return `{"fields":{"display_name":` + quoted(name) + `}}` }

// search requests one page. members are the JSON members of the body.
func (h *testNode) search(members string, headers ...string) (page hits) {
	h.t.Helper()
	h.call("POST", "/v1/search", "{"+members+"}", headers...).want(h.t, 200, "").decode(h.t, &page)
	return page
}

// searchAll returns the sorted ids of all pages. It starts again until they are complete.
func (h *testNode) searchAll(members string, headers ...string) (ids []string) {
	h.t.Helper()
	await(h.t, "a search is complete", func() bool {
		page := h.search(members, headers...)
		first, _, _ := strings.Cut(members, `,"cursor"`)
		for ids = page.IDs; page.Cursor != ""; ids = append(ids, page.IDs...) {
			page = h.search(first+`,"cursor":"`+page.Cursor+`"`, headers...)
		}
		return page.Complete
	})
	slices.Sort(ids)
	return ids
}

func (h *testNode) wantFound(members string, want []deposited, headers ...string) {
	h.t.Helper()
	var ids []string
	for _, d := range want {
		ids = append(ids, d.ID)
	}
	slices.Sort(ids)
	if got := h.searchAll(members, headers...); !slices.Equal(got, ids) {
		h.t.Errorf("%s: got %v, want %v", members, got, ids)
	}
}

func only(people ...deposited) []deposited { return people }

// depositAll stores people in one batch, and returns their ids.
func (h *testNode) depositAll(bodies []string) (ids []string) {
	h.t.Helper()
	var batch struct{ Results []deposited }
	key := newKey()
	await(h.t, "a batch is stored", func() bool {
		h.callWithRetry("POST", "/v1/subjects/batch", `{"subjects":[`+strings.Join(bodies, ",")+`]}`, "Idempotency-Key", key).want(h.t, 200, "").decode(h.t, &batch)
		return !slices.ContainsFunc(batch.Results, func(d deposited) bool { return d.Version == "" })
	})
	for _, d := range batch.Results {
		ids = append(ids, d.ID)
	}
	return ids
}

// changeField sets members of one field of the schema, and removes those that are nil.
func (h *testNode) changeField(name string, members map[string]any) response {
	h.t.Helper()
	var schema struct {
		Epoch  int              `json:"epoch"`
		Fields []map[string]any `json:"fields"`
	}
	h.call("GET", "/v1/schema", "").want(h.t, 200, "").decode(h.t, &schema)
	field := schema.Fields[slices.IndexFunc(schema.Fields, func(f map[string]any) bool { return f["name"] == name })]
	for member, value := range members {
		if field[member] = value; value == nil {
			delete(field, member)
		}
	}
	return h.call("PUT", "/v1/schema", quoted(schema))
}

func (h *testNode) searchStatus() (status sysapi.SearchStatus) {
	h.call("GET", "/v1/sys/status", "").want(h.t, 200, "").decode(h.t, &status)
	return status
}

func TestContainsIgnoresCaseAndAccentsButEqualsRespectsAccents(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch)
		people := map[string]deposited{}
		for _, name := range []string{"Jürgen Müller", "Anna Muller", "Max Straße", "山田太郎", "김민수", "Łukasz O’Neil", "Ἀλέξης", `100% _a_ "*"`, "IŞIK"} {
			people[name] = h.deposit(withName(name))
		}
		for query, names := range map[string][]string{
			"muller": {"Jürgen Müller", "Anna Muller"}, "MÜLL  jur": {"Jürgen Müller"}, "strasse": {"Max Straße"}, "山田": {"山田太郎"},
			"민수": {"김민수"}, "lukasz o'n": {"Łukasz O’Neil"}, "αλεξησ": {"Ἀλέξης"}, "ışık": {"IŞIK"}, "a m": {"Anna Muller", "Max Straße"},
			"0%": {`100% _a_ "*"`}, `"*"`: {`100% _a_ "*"`}, "m%r": nil, "m_ller": nil, "m*": nil,
		} {
			var want []deposited
			for _, name := range names {
				want = append(want, people[name])
			}
			h.wantFound(contains(query), want)
		}
		h.wantFound(`"field":"display_name","equals":"JU\u0308RGEN MÜLLER"`, only(people["Jürgen Müller"]))
		h.wantFound(`"field":"display_name","equals":"Jurgen Muller"`, nil)

		umlaut := h.deposit(`{"fields":{"email":"müller@example.org","phone":"+4930123456"}}`)
		h.wantFound(hasEmail(" MüLLER@Example.org\u00a0\n"), only(umlaut))
		h.wantFound(hasEmail("muller@example.org"), nil)
		h.wantFound(hasEmail("mÜller@example.org"), nil)
		if got := h.search(hasEmail("müller@example.org") + `,"fields":["phone","display_name"]`); fmt.Sprint(got.Subjects[umlaut.ID]) != "map[phone:+4930123456]" {
			t.Errorf("the values of the hit: %v", got.Subjects)
		}
	})
}

// Queries remember the hashes of people who are not in a segment yet.
func TestAnEqualsSearchReflectsEachWriteAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearch, withShards(1))
		address := func(i int) string { return fmt.Sprintf("ada%d@example.org", i) }
		people := only(h.deposit(ada), h.deposit(withName("Grace")), h.deposit(ada))
		for i := range 100 {
			d := people[i%len(people)]
			h.callSubject("PUT", d, "", `{"fields":{"email":`+quoted(address(i))+`}}`).want(t, 200, "")
			h.wantFound(hasEmail(address(i)), only(d), linearizable...)
			h.wantFound(hasEmail(address(i-len(people))), nil, linearizable...)
		}
	})
}

func TestSearchRefusesBadInput(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withSearch(cfg)
			for name, grant := range map[string]directory.Grant{
				"names":  {Form: directory.FormPlain, Fields: []cloakroom.FieldNumber{cloakroom.FirstField}},
				"masked": {Form: directory.FormMasked, AllFields: true},
				"other":  {Form: directory.FormPlain, AllFields: true},
			} {
				grant.Actions, grant.AllDomains = []actions.Action{actions.Search, actions.Resolve}, true
				cfg.Principals = append(cfg.Principals, node.Principal{Name: name, Token: []byte("token-" + name), Grant: grant})
			}
		})
		all := h.depositAll(slices.Repeat([]string{withName("Zyxwv Ada")}, 50))
		if got := h.searchAll(contains("zyxwv") + `,"limit":7`); !slices.Equal(got, slices.Sorted(slices.Values(all))) {
			t.Errorf("a query that matches everybody: %d hits", len(got))
		}
		cursor := h.search(contains("zyxwv")).Cursor
		altered := []byte(cursor)
		if altered[30] = 'A'; cursor[30] == 'A' {
			altered[30] = 'B'
		}
		for _, c := range []struct {
			members, caller, says string
			status                int
		}{
			{contains(""), "", "contains is empty", 400},
			{contains("ü"), "", "at least 2 characters", 400},
			{contains("'; --"), "", "only punctuation", 400},
			{contains(`"*"`), "", "only punctuation", 400},
			{contains("++"), "", "only punctuation", 400},
			{contains("・、"), "", "only punctuation", 400},
			{`"field":[],"contains":"zyxwv"`, "", "field is empty", 400},
			{`"field":["a","b","c","d","e"],"contains":"zyxwv"`, "", "more than 4", 400},
			{`"field":["display_name","display_name"],"contains":"zyxwv"`, "", "twice", 400},
			{`"field":["display_name","email"],"equals":"zyxwv"`, "", "need contains", 400},
			{`"field":["display_name","email"],"contains":"zyxwv"`, "", "only search exact", 422},
			{`"field":["display_name","zyxwv@example.org"],"contains":"zyxwv"`, "", "does not declare", 422},
			{`"field":["display_name","email"],"contains":"zyxwv"`, "names", "not for these fields", 403},
			{contains("   "), "", "at least 2 characters", 400},
			{contains("\u0301\u0308\u0301"), "", "at least 2 characters", 400},
			{contains(strings.Repeat("zyxwv", 2000)), "", "over 1024 bytes", 400},
			{"\"field\":\"email\",\"equals\":\"zyxwv\xff\"", "", "UTF-8", 400},
			{contains("zyxwv") + `,"equals":"zyxwv"`, "", "not both", 400},
			{`"field":"email"`, "", "equals or contains is required", 400},
			{contains("zyxwv") + `,"limit":1001`, "", "1 to 1000", 400},
			{contains("zyxwv") + `,"limit":0`, "", "1 to 1000", 400},
			{`"field":"national_id","equals":"zyxwv"`, "", "has no search", 422},
			{`"field":"email","contains":"zyxwv"`, "", "only search exact", 422},
			{`"field":"zyxwv@example.org","equals":"zyxwv"`, "", "does not declare", 422},
			{`"field":"phone","equals":"030 123456"`, "", "E.164", 422},
			{contains("zyxwv") + `,"domain":"zyxwv"`, "", "this domain", 403},
			{hasEmail("zyxwv@example.org") + `,"fields":["display_name"]`, "names", "not for these fields", 403},
			{contains("zyxwv") + `,"fields":["email"]`, "names", "not for these fields", 403},
			{hasEmail("  "), "", "only spaces", 400},
			{contains("zyxwv"), "masked", "this form", 403},
			{contains("zyxwv") + `,"cursor":"` + string(altered) + `"`, "", "cursor", 400},
			{contains("ada") + `,"cursor":"` + cursor + `"`, "", "cursor", 400},
			{contains("zyxwv") + `,"cursor":"` + cursor + `"`, "other", "cursor", 400},
		} {
			var headers []string
			if c.caller != "" {
				headers = []string{"Authorization", "Bearer token-" + c.caller}
			}
			if a := h.call("POST", "/v1/search", "{"+c.members+"}", headers...); a.status != c.status || !strings.Contains(a.body, c.says) || strings.Contains(a.body, "zyxwv") {
				t.Errorf("%.80s: %d %s; want %d and %q", c.members, a.status, a.body, c.status, c.says)
			}
		}
		if strings.Contains(strings.ToLower(h.logs.String()+h.node.AuditLines()+h.call("GET", "/metrics", "").body), "zyxwv") {
			t.Error("a log or a metric has the query")
		}
	})
}

func TestSearchShowsOnlyWhomAReadWouldShow(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			withSearch(cfg)
			withTwoShops(cfg)
			shop := &cfg.Principals[len(cfg.Principals)-2].Grant
			shop.Actions = append(shop.Actions, actions.Search)
		})
		person := func(who, domain string) deposited { return h.upsert(201, upsertBody(who, domain, "Ada "+who)) }
		plain, held, erased, restricted, canary, renamed := person("a", "shop"), person("b", "shop"), person("c", "shop"), person("d", "shop"), person("e", "shop"), person("f", "shop")
		foreign, first, secondary := person("g", "clinic"), person("h", "clinic"), person("h", "shop")
		inShop := contains("ada") + `,"domain":"shop","limit":2`
		h.wantFound(inShop, only(plain, held, erased, restricted, canary, renamed, secondary))

		h.setFlags(held, `{"hold":true}`)
		h.setFlags(restricted, `{"restrictions":{"support":true}}`)
		h.callSubject("DELETE", erased, "", "").want(t, 200, "")
		h.callSubject("PATCH", renamed, "", withName("Grace")).want(t, 200, "")
		h.addCanary(canary.ID, sysapi.Canary{Name: "ward-7", Suspend: true})
		h.wantFound(inShop, only(plain, held, secondary), asShop...)
		h.wantFound(inShop+`,"purpose":"display"`, only(plain, held, secondary, restricted), asShop...)
		h.wantFound(contains("ada")+`,"domain":"clinic"`, only(foreign, first))
		h.wantFound(contains("ada"), nil)
		h.call("POST", "/v1/search", "{"+contains("ada")+`,"domain":"clinic"}`, asShop...).want(t, 403, "denied")
		if got := h.search(contains("ada h")+`,"domain":"shop","fields":["display_name"]`, asShop...); got.Subjects[secondary.ID]["display_name"] != "Ada h" {
			t.Errorf("the values behind a secondary pseudonym: %v", got.Subjects)
		}
		if !seenBy(h.reportOn(plain), "shop") || seenBy(h.reportOn(foreign), "shop") {
			t.Error("the audit record does not name exactly the hits")
		}
	})
}

func TestHitsAndMissesCountAgainstABudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withSearchingReception(6))
		two := only(h.deposit(ada), h.deposit(withName("Ada B")))
		h.deposit(`{"fields":{"display_name":"Grace","email":"grace@example.org"}}`)
		h.wantFound(contains("ada"), two)
		for range 3 { // two people, and two queries that find nobody new
			h.wantFound(contains("ada"), two, asReception...)
			h.wantFound(contains("nobody"), nil, asReception...)
			h.wantFound(hasEmail("ada@example.org"), two[:1], asReception...)
		}
		h.wantFound(contains("ad"), two, asReception...)
		h.wantFound(contains("da"), two, asReception...)
		for _, query := range []string{contains("grace"), contains("no one"), contains("nobody"), contains("ada"), hasEmail("grace@example.org"), hasEmail("x@example.org")} {
			h.call("POST", "/v1/search", "{"+query+"}", asReception...).want(t, 429, "budget")
		}
		h.wantFound(hasEmail("ada@example.org"), two[:1], asReception...) // an exact search, as for a login, of a person who is counted already
	})
}

func withSearchingReception(people int) func(*node.Config) {
	return func(cfg *node.Config) {
		withSearch(cfg)
		withUniqueEmail(cfg)
		withReception(people)(cfg)
		grant := &cfg.Principals[len(cfg.Principals)-1].Grant
		grant.Actions = append(grant.Actions, actions.Search)
	}
}

// A refusal would reveal, at no cost to the budget, that more people match than the budget allows.
func TestASearchShowsAndRecordsTheHitsThatFitTheBudget(t *testing.T) {
	bubble(t, func(t *testing.T) {
		for _, people := range []int{5, 6, 40} {
			h := mustStart(t, withSearchingReception(5))
			h.depositAll(slices.Repeat([]string{withName("Ada")}, people))
			h.searchAll(contains("ada"))
			page := h.search(contains("ada"), asReception...)
			if len(page.IDs) != 5 || !page.Complete || page.Cursor == "" || !seenBy(h.reportOn(deposited{ID: page.IDs[4]}), "reception") {
				t.Fatalf("%d people match: got %+v, want five who are on the record, and a cursor", people, page)
			}
			h.call("POST", "/v1/search", "{"+contains("ada")+`,"cursor":"`+page.Cursor+`"}`, asReception...).want(t, 429, "budget")
		}
	})
}

func TestALookupOverBudgetDoesNotRevealWhetherAMissingSourceNowExists(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, withReception(2))
		for _, who := range []string{"a", "a", "b"} {
			h.post("/lookup", 404, sourceMember(issuer, who), asReception...)
		}
		h.post("", 201, upsertBody("a", "", "Ada"))
		h.post("/lookup", 429, sourceMember(issuer, "a"), asReception...)
		h.post("/lookup", 429, sourceMember(issuer, "b"), asReception...)
	})
}

func TestSearchIsTurnedOnAndOffWhileRunning(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) { cfg.Schema[0].Search, cfg.Schema[1].Search, cfg.Schema[2].Search = "", "", "" })
		d := h.deposit(ada)
		h.changeField("address", map[string]any{"search": "exact"}).want(t, 422, "schema")
		h.changeField("display_name", map[string]any{"search": "partial"}).want(t, 200, "")
		h.wantFound(contains("love"), only(d))
		if got := h.searchStatus(); len(got.Search) != 1 || got.Search[0].State != "ready" || got.Search[0].Indexed != got.Search[0].Shards || got.SearchBytes == 0 {
			t.Errorf("status: %+v", got)
		}
		h.changeField("display_name", map[string]any{"search": nil}).want(t, 200, "")
		h.call("POST", "/v1/search", "{"+contains("love")+"}").want(t, 422, "schema")
		await(t, "the index is gone", func() bool { return h.searchStatus().SearchBytes == 0 })
	})
}

func TestSearchAndUniquenessStillWorkAfterARestart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "continuous"})
		l.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		d := l.deposit(ada)
		l.powerCut("n1")
		l.call("POST", "/v1/subjects", ada).want(t, 409, "value-taken")
		l.wantFound(hasEmail("ada@example.org"), only(d))
	})
}

func TestAShardLossMakesSearchIncompleteAndBlocksDepositsOfUniqueValues(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{disk: "none"})
		l.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		d := l.deposit(ada)
		l.powerCut("n1", l.loseShards)
		l.call("POST", "/v1/subjects", ada).want(t, 503, "unavailable")
		await(t, "the index is ready", func() bool { return l.searchStatus().Search[0].State == "ready" })
		if got := l.search(hasEmail("ada@example.org")); got.Complete || len(got.IDs) > 0 {
			t.Errorf("after a loss: %+v", got)
		}
		l.callByID("PUT", d, ada, "If-None-Match", "*").want(t, 201, "")
		_, err := l.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		l.must(err)
		l.wantFound(hasEmail("ada@example.org"), only(d))
		l.call("POST", "/v1/subjects", ada).want(t, 409, "value-taken")
	})
}

func TestFullMemoryStopsTheIndexAndNothingElse(t *testing.T) {
	bubble(t, func(t *testing.T) {
		h := mustStart(t, func(cfg *node.Config) {
			cfg.Schema[0].Search, cfg.Schema[1].Search, cfg.Schema[2].Search = "", "", ""
			cfg.Shards, cfg.Memory.Limit = 1, 8<<20
		})
		batch := `{"subjects":[` + strings.Repeat(ada+",", 499) + ada + `]}`
		d := h.deposit(withName("Grace"))
		await(t, "memory is full", func() bool { return h.call("POST", "/v1/subjects/batch", batch).problem() == "/problems/memory-full" })
		h.wantNoRoomForIndex()
		h.changeField("display_name", map[string]any{"search": "partial"}).want(t, 200, "")
		await(t, "status names the cause", func() bool { return h.searchStatus().Search[0].State == "no-memory" })
		if got := h.search(contains("grace")); got.Complete {
			t.Errorf("without an index: %+v", got)
		}
		h.wantServed(true, d, "")
		h.callSubject("DELETE", d, "", "").want(t, 200, "")
		follow(t, h.node, "turn `search` off for a field", func() { h.changeField("display_name", map[string]any{"search": nil}).want(t, 200, "") })
	})
}

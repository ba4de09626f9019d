package node_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// This file draws the requests of TestAnswersDoNotDependOnHiddenPeople.

var (
	someNames = []string{"Anna", "Hanna", "Anna Berg", "Ivo Berg", "Jan..."}
	someWords = []string{"an", "anna", "berg", "ivo", "jan", "nobody", "berg, an-na", "...", "030 123"}
)

// request is one call, or a few that belong together.
type request struct {
	caller, route string
	query         string
	members       map[string]any // of the body; see requestBuilder.id
	headers       []string
	then          func(s *side, first response) []response

	people  []*person // the people whom it names by id; the first is the one in the path
	source  *person   // the person whose source it names
	emails  []string  // the unique values that it writes
	writer  bool      // it needs an action other than resolve, read or search
	creates bool      // it may create a person under a given id
}

// body returns the request's JSON with the ids of one cluster.
func (r *request) body(s *side) string {
	if r.members == nil {
		return ""
	}
	text := quoted(r.members)
	for i, who := range r.people {
		text = strings.ReplaceAll(text, fmt.Sprintf("$%d$", i), who.ids[s.index])
	}
	return text
}

func (r *request) send(s *side) []response {
	method, path, _ := strings.Cut(r.route, " ")
	if len(r.people) > 0 {
		path = strings.Replace(path, "{id}", r.people[0].ids[s.index], 1)
	}
	a := s.callWithRetry(method, path+r.query, r.body(s), append(asCaller(r.caller), r.headers...)...)
	if r.then == nil || a.status != 200 {
		return []response{a}
	}
	return append([]response{a}, r.then(s, a)...)
}

// requestBuilder fills in a request at random.
type requestBuilder struct {
	*clusterPair
	*request
}

func (p *clusterPair) newRequest() *request {
	b := requestBuilder{p, &request{caller: pick(p.random, p.callers)}}
	kinds := []func(){b.search, b.search, b.search, b.read, b.read, b.write, b.write, b.write, b.bySource, b.rights, b.browser, b.claim}
	if p.addsOnly {
		kinds = []func(){b.write}
	}
	pick(p.random, kinds)()
	return b.request
}

func (b requestBuilder) oneIn(n int) bool { return b.random.IntN(n) == 0 }

// anybody returns a person, who is hidden about every second time.
func (b requestBuilder) anybody() *person {
	if b.round != nil {
		return pick(b.random, []*person{b.round.hidden, b.round.hidden, b.round.known})
	}
	people := b.clusterPair.people
	if b.oneIn(3) {
		people = people[visiblePeople:][:hiddenPeople]
	} else if b.oneIn(2) {
		people = people[:visiblePeople]
	}
	return pick(b.random, people)
}

// id adds a person to the request, and returns a placeholder for their id.
func (b requestBuilder) id() string {
	b.request.people = append(b.request.people, b.anybody())
	return fmt.Sprintf("$%d$", len(b.request.people)-1)
}

func (b requestBuilder) ids() (list []string) {
	for range 1 + b.random.IntN(4) {
		list = append(list, b.id())
	}
	return list
}

func (b requestBuilder) email() string {
	if b.round != nil {
		return b.round.value("email", "free")
	}
	if b.oneIn(3) {
		return fmt.Sprint("visible", b.random.IntN(2*visiblePeople), "@example.org")
	}
	return fmt.Sprint("hidden", b.random.IntN(hiddenPeople), "@example.org")
}

func (b requestBuilder) fields(email string) map[string]any {
	fields := map[string]any{"display_name": pick(b.random, someNames)}
	if !b.oneIn(4) {
		fields["email"], b.emails = email, append(b.emails, email)
	}
	if b.oneIn(4) {
		fields["address"] = strings.Repeat("x", 30_000)
	}
	return fields
}

func (b requestBuilder) search() {
	b.route = "POST /v1/search"
	b.members = map[string]any{"domain": "shop", "field": "display_name", "limit": pick(b.random, []int{1, 2, 3, 20})}
	switch b.random.IntN(4) {
	case 0:
		b.members["field"], b.members["equals"] = "email", strings.Replace(b.email(), "@e", pick(b.random, []string{"@e", "@ｅ"}), 1)
	case 1:
		b.members["equals"] = pick(b.random, someNames)
	default:
		b.members["contains"] = pick(b.random, someWords)
		if b.oneIn(3) {
			b.members["field"] = []string{"display_name", pick(b.random, []string{"email", "phone"})}
		}
	}
	if b.oneIn(2) {
		b.members["order"] = pick(b.random, []string{"ascending", "descending"})
		b.members["order_by"] = pick(b.random, []any{"display_name", []string{"email", "display_name"}})
		if b.oneIn(2) {
			delete(b.members, "equals")
			delete(b.members, "contains")
		}
	}
	if b.oneIn(3) {
		b.members["fields"] = []string{"email"}
	}
	b.then = func(s *side, a response) (pages []response) {
		members := maps.Clone(b.members)
		for len(pages) < 4 {
			var page hits
			if a.decode(s.t, &page); page.Cursor == "" {
				break
			}
			members["cursor"] = page.Cursor
			a = s.callWithRetry("POST", "/v1/search", quoted(members), asCaller(b.caller)...)
			pages = append(pages, a)
		}
		return pages
	}
}

func (b requestBuilder) read() {
	switch b.random.IntN(3) {
	case 0:
		b.route, b.members = "POST /v1/resolve", map[string]any{"ids": b.ids(), "partial": true, "partial_budget": b.oneIn(2),
			"fields": []string{"display_name", "national_id"}, "form": pick(b.random, []string{"plain", "masked"})}
	case 1:
		b.route, b.members = "POST /v1/arrange", map[string]any{"ids": b.ids(), "field": "display_name", "contains": pick(b.random, someWords)}
	default:
		b.route, b.headers = "GET /v1/subjects/{id}", pick(b.random, [][]string{nil, {"If-None-Match", "*"}})
		b.id()
	}
}

// conditions adds an idempotency key, so that both clusters draw the same ids. Some requests repeat a key.
func (b requestBuilder) conditions(more ...[]string) {
	key := fmt.Sprint("key-", b.random.Int())
	if b.oneIn(5) && b.round == nil {
		key = "repeated"
	}
	b.headers = append([]string{"Idempotency-Key", key}, pick(b.random, append(more, nil, nil, nil))...)
}

var wrongVersion, ifAbsent = ifMatch("0000000000000000"), []string{"If-None-Match", "*"}

func (b requestBuilder) write() {
	email := b.email()
	b.writer = true
	switch b.random.IntN(5) {
	case 0:
		b.route, b.members = "POST /v1/subjects", map[string]any{"domain": "shop", "fields": b.fields(email), "provisional": b.oneIn(3)}
		b.conditions()
	case 1:
		b.route, b.members, b.creates = "PUT /v1/subjects/{id}", map[string]any{"domain": "shop", "fields": b.fields(email), "provisional": b.oneIn(4)}, true
		b.id()
		b.conditions(wrongVersion, ifAbsent)
	case 2:
		b.route, b.members = "PATCH /v1/subjects/{id}", map[string]any{"fields": b.fields(email)}
		b.id()
		b.conditions(wrongVersion)
	default: // one address for several people
		var items []map[string]any
		for _, id := range b.ids() {
			items = append(items, map[string]any{"id": id, "domain": "shop", "fields": b.fields(email)})
		}
		b.route, b.members, b.creates = "POST /v1/subjects/batch", map[string]any{"subjects": items, "if_absent": b.oneIn(4)}, true
		b.conditions()
	}
}

func (b requestBuilder) claim() {
	b.route, b.members, b.writer = "POST /v1/subjects/claim", map[string]any{"ids": b.ids()}, true
}

func (b requestBuilder) bySource() {
	b.source, b.writer = b.anybody(), true
	b.members = map[string]any{"issuer": issuer, "subject": b.source.source}
	switch b.random.IntN(10) {
	case 0, 1: // the pseudonym of a new person is random, so no search may find them
		b.route, b.members["domain"], b.members["fields"] = pick(b.random, []string{"PUT ", "POST "})+bySource, "shop", map[string]any{"phone": "030 123456"}
		b.conditions()
	case 2:
		b.route = "POST " + bySource + pick(b.random, []string{"/block", "/unblock"})
		b.members["subject"] = pick(b.random, []string{b.source.source, "unknown"})
	case 3:
		b.route = "PUT /v1/subjects/{id}/source"
		b.request.people = []*person{pick(b.random, []*person{b.source, b.anybody()})}
	case 4, 5:
		b.route = pick(b.random, []string{"POST /v1/subjects/sources", "POST /v1/subjects/check"})
		b.members = map[string]any{"issuer": issuer, "subjects": []map[string]any{{"id": b.id(), "subject": b.source.source}}}
	default:
		b.route, b.members["domain"], b.writer = "POST "+bySource+"/lookup", "shop", false
	}
}

func (b requestBuilder) rights() {
	if b.oneIn(10) && !slices.Contains(b.states, scheduled) { // the action rights sees such people in its own domains
		b.route, b.writer = "GET /v1/erasures", true
		return
	}
	b.id()
	b.writer = true
	switch b.route = pick(b.random, []string{"GET /report", "GET /flags", "PATCH /flags", "GET /receipt", "DELETE /fields", "DELETE ",
		"POST /erasure", "GET /erasure", "POST /erasure/cancel"}); b.route {
	case "PATCH /flags":
		b.members = pick(b.random, []map[string]any{{"hold": b.oneIn(3)}, {"restrictions": map[string]bool{"*": b.oneIn(3)}}})
	case "GET /receipt":
		if b.lastErased != nil && b.oneIn(2) {
			b.request.people[0] = b.lastErased
		}
	case "DELETE /fields":
		b.query = "?fields=email"
	case "DELETE ", "POST /erasure":
		b.query = pick(b.random, []string{"", "?block_source=true"})
	}
	b.route = strings.Replace(b.route, " ", " /v1/subjects/{id}", 1)
}

// browser mints a grant, and uses it.
func (b requestBuilder) browser() {
	b.route, b.members = "POST /v1/browser-grants", map[string]any{"origin": shopOrigin, "fields": []string{"display_name", "email"}}
	use := &request{route: "POST /v1/resolve"}
	if b.writer = b.oneIn(2); b.writer {
		b.members["ids"], b.members["write"] = []string{b.id()}, true
		use.route, use.members = "PATCH /v1/subjects/{id}", map[string]any{"fields": map[string]any{"email": b.email()}}
		b.emails = []string{use.members["fields"].(map[string]any)["email"].(string)}
	} else {
		b.members["ids"], b.members["partial_budget"] = b.ids(), b.oneIn(2)
		use.members = map[string]any{"ids": b.members["ids"], "fields": []string{"email"}, "partial_budget": true}
	}
	use.people = b.request.people
	b.then = func(s *side, a response) []response {
		var g browserGrant
		_ = json.Unmarshal([]byte(a.body), &g) // the use fails otherwise
		method, path, _ := strings.Cut(use.route, " ")
		return []response{s.browser.callWithRetry(method, strings.Replace(path, "{id}", use.people[0].ids[s.index], 1), use.body(s), g.headers()...)}
	}
}

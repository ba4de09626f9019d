package node_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"cloakroom/internal/sysapi"
)

// This file draws the rounds of TestAnAnswerAboutAHiddenPersonIsInTheirHistory. The caller's guess is right only in the
// second cluster.

// guessState sends any request about a person whom only the second cluster has.
func (r *round) guessState() {
	state := pick(r.random, []personState{stored, erased, erased, expired, scheduled, scheduled, restricted, provisional, held,
		inClinic, erasedInClinic, scheduledInClinic, restrictedInClinic})
	r.store(r.sides[1], r.hidden, state, r.valuesOf("hidden"))
	for _, s := range r.sides {
		s.callSubject("PUT", deposited{ID: r.known.ids[0]}, "", `{"domain":"shop",`+withName("Ivo")[1:]).want(r.t, 201, "")
	}
	r.callAs(pick(r.random, []string{"writer", "writer", "limited"}))
	r.clusterPair.round = r
	b := requestBuilder{r.clusterPair, &request{caller: r.caller}}
	pick(r.random, []func(){b.read, b.write, b.write, b.bySource, b.bySource, b.bySource, r.sourceOfHidden(b), b.rights, b.rights, b.browser, b.claim})()
	isReport := strings.HasSuffix(b.route, "/report")
	if isReport { // the gaps in anybody's report depend on the length of the log
		b.request.people[0] = r.hidden
	}
	r.what = fmt.Sprint("state ", state, " ", b.route, b.query, " ", b.headers, " ", b.body(r.sides[0]))
	r.ask = func(s *side) (told string) {
		for _, a := range b.send(s) {
			told += r.mask(s, a)
		}
		return told
	}
	r.check = func() {
		r.wantNamed(r.sides[1])
		if !b.writer || isReport { // the budget counts these
			r.wantListed(r.sides[1])
		}
	}
}

// sourceOfHidden returns a function that builds a request which names the hidden person only by their source.
func (r *round) sourceOfHidden(b requestBuilder) func() {
	return func() {
		b.writer = true
		b.request.people = []*person{r.known}
		b.members = map[string]any{"issuer": issuer, "subject": r.hidden.source}
		b.route = pick(r.random, []string{"PUT /v1/subjects/{id}/source", "POST /v1/subjects/sources", "POST /v1/subjects/check", "POST " + bySource + "/block"})
		if strings.HasPrefix(b.route, "POST /v1/subjects/") && !strings.HasSuffix(b.route, "/block") {
			item := map[string]any{"id": "$0$", "subject": r.hidden.source}
			b.members = map[string]any{"issuer": issuer, "subjects": []map[string]any{item}}
			if strings.HasSuffix(b.route, "/check") {
				b.query = "?known=true"
				delete(item, "id")
			}
		}
	}
}

// guessValue writes a guess at a unique value. The write's other unique value is free, or is that of a known person.
func (r *round) guessValue() {
	state := pick(r.random, []personState{stored, restricted, held, inClinic, scheduled, provisional, valuesExpired})
	other := pick(r.random, []personState{notStored, stored, provisional, provisional, scheduled})
	field := pick(r.random, []string{"email", "national_id"})
	r.canary = state != provisional && r.number < 200 // a cluster has at most 256
	for i, s := range r.sides {
		r.store(s, r.hidden, state, r.valuesOf([]string{"other", "guess"}[i]))
		if other != notStored {
			r.store(s, r.known, other, r.valuesOf("known"))
		}
	}
	fields := r.valuesOf("known")
	fields[field] = r.value(field, "guess")
	route, body, headers := r.anyWrite(r.newPerson("new"), fields)
	if strings.HasPrefix(route, "PUT /v1/subjects/") && r.oneIn(2) {
		headers = wrongVersion
	}
	r.what = fmt.Sprint("states ", state, " and ", other, " ", route, " ", headers, " ", quoted(body))
	r.ask = func(s *side) string {
		before := r.versionIn(s)
		told := r.mask(s, r.send(s, route, body, headers...))
		return fmt.Sprint(told, "the person has changed: ", r.versionIn(s) != before)
	}
	r.check = func() {
		if state == provisional || state == scheduled { // the person has lost the value
			r.wantNamed(r.sides[1])
			return
		}
		r.wantGuess(r.sides[1], state != valuesExpired)
	}
}

// versionIn returns the hidden person's version, if a look-up by source shows it.
func (r *round) versionIn(s *side) string {
	var found deposited
	body := quoted(map[string]any{"issuer": issuer, "subject": r.hidden.source, "domain": "shop"})
	_ = json.Unmarshal([]byte(s.callWithRetry("POST", bySource+"/lookup", body).body), &found) // a refusal has none
	return found.Version
}

// anyWrite returns a request that stores a new person. A batch stores somebody else after them.
func (r *round) anyWrite(who *person, fields map[string]any) (route string, body map[string]any, headers []string) {
	body = map[string]any{"domain": "shop", "fields": fields}
	switch r.random.IntN(7) {
	case 0:
		return "POST /v1/subjects", body, nil
	case 1, 2:
		return "PUT /v1/subjects/" + who.ids[0], body, nil
	case 3:
		second := map[string]any{"domain": "shop", "fields": map[string]any{"display_name": "Ivo"}}
		return "POST /v1/subjects/batch", map[string]any{"subjects": []any{body, second}}, nil
	}
	body["issuer"] = issuer
	body["subject"] = who.source
	route = pick(r.random, []string{"POST ", "PUT ", "PUT "}) + bySource
	if strings.HasPrefix(route, "PUT") && r.oneIn(2) {
		headers = ifAbsent
	}
	return route, body, headers
}

// guessBody repeats the idempotency key of the write that stored the hidden person, with a guess at their birth date.
func (r *round) guessBody() {
	fields := map[string]any{"display_name": "Anna"}
	route, body, headers := r.anyWrite(r.hidden, fields)
	headers = append(slices.Clip(headers), "Idempotency-Key", r.hidden.source)
	since := pick(r.random, []string{"nothing", "nothing", "write", "restriction", "field erasure", "field erasure", "erasure"})
	r.callAs(pick(r.random, []string{"writer", "limited"}))
	r.canary = r.number < 200
	r.what = fmt.Sprint("after ", since, " ", route, " ", headers)
	principal, _, _ := strings.Cut(r.caller, "/")
	var first [2]deposited
	r.ask = func(s *side) string {
		fields["birth_date"] = []string{"1984-01-01", "1984-03-07"}[s.index]
		method, path, _ := strings.Cut(route, " ")
		first[s.index] = firstPerson(s.callWithRetry(method, path, quoted(body), append(asCaller(principal), headers...)...))
		r.hidden.ids[s.index] = first[s.index].ID
		r.changeHidden(s, since)
		fields["birth_date"] = "1984-03-07"
		a := r.send(s, route, body, headers...)
		isLogin := route == "POST "+bySource // it returns the present version
		if since == "field erasure" && a.status < 300 {
			r.wantNoBirthDate(s)
			if again := firstPerson(a); again != first[s.index] && !isLogin {
				r.t.Fatalf("round %d, %s: got %v, want the first answer %v", r.number, r.what, again, first[s.index])
			}
		}
		return r.mask(s, a)
	}
	if strings.HasSuffix(since, "erasure") {
		return
	}
	r.check = func() {
		r.wantGuess(r.sides[0], route != "POST "+bySource) // a login costs no budget
		r.wantNamed(r.sides[1])
		if r.counted(r.sides[1]) {
			r.t.Fatalf("the budget has counted the identical retry of %s", r.what)
		}
	}
}

// firstPerson returns the person in the answer to a write, or the first person of a batch.
func firstPerson(a response) deposited {
	var answer struct {
		deposited
		Results []deposited
	}
	_ = json.Unmarshal([]byte(a.body), &answer) // the next call fails otherwise
	return append(answer.Results, answer.deposited)[0]
}

func (r *round) changeHidden(s *side, change string) {
	d := deposited{ID: r.hidden.ids[s.index]}
	if r.canary {
		s.addCanary(d.ID, sysapi.Canary{Name: r.hidden.source})
	}
	switch change {
	case "write":
		s.callSubject("PATCH", d, "", withName("Hanna")).want(r.t, 200, "")
	case "restriction":
		s.setFlags(d, `{"restrictions":{"*":true}}`)
	case "field erasure":
		s.callSubject("DELETE", d, "/fields?fields=birth_date", "").want(r.t, 200, "")
	case "erasure":
		s.callSubject("DELETE", d, "", "").want(r.t, 200, "")
	}
}

func (r *round) wantNoBirthDate(s *side) {
	if a := s.callSubject("GET", deposited{ID: r.hidden.ids[s.index]}, "", ""); strings.Contains(a.body, "1984-0") {
		r.t.Fatalf("round %d, %s: the repeat has stored the erased value", r.number, r.what)
	}
}

// guessByDuplicates stores a guess at an address in another spelling, and lists the duplicates.
func (r *round) guessByDuplicates(masked bool) {
	state := pick(r.random, []personState{stored, restricted, scheduled, inClinic})
	r.canary = r.number < 200
	for i, s := range r.sides {
		r.store(s, r.hidden, state, r.valuesOf([]string{"other", "guess"}[i]))
	}
	r.what = fmt.Sprint("duplicates of state ", state)
	r.ask = func(s *side) string {
		wide := strings.Replace(r.value("email", "guess"), "@e", "@ｅ", 1)
		r.send(s, "PUT /v1/subjects/"+r.known.ids[0], map[string]any{"domain": "shop", "fields": map[string]any{"email": wide}}).want(r.t, 201, "")
		a := r.send(s, "GET /v1/duplicates?compare=canonical", nil)
		s.callSubject("DELETE", deposited{ID: r.known.ids[0]}, "", "").want(r.t, 200, "")
		return r.mask(s, a)
	}
	if masked {
		r.callAs("masked-desk")
		return
	}
	r.callAs("desk")
	r.check = func() { r.wantGuess(r.sides[1], false) }
}

// guessBySchemaChange stores a guess at a name, and asks to make names unique. Other people share a name already.
func (r *round) guessBySchemaChange() {
	for i, s := range r.sides {
		fields := r.valuesOf("hidden")
		fields["display_name"] = r.value("display_name", []string{"other", "guess"}[i])
		r.store(s, r.hidden, stored, fields)
	}
	r.callAs("migrate")
	r.what = "a change of the schema"
	r.ask = func(s *side) string {
		guess := map[string]any{"display_name": r.value("display_name", "guess")}
		r.send(s, "PUT /v1/subjects/"+r.known.ids[0], map[string]any{"domain": "shop", "fields": guess}).want(r.t, 201, "")
		epoch, text := s.getSchema()
		var fields []map[string]any
		if err := json.Unmarshal([]byte(text), &fields); err != nil {
			r.t.Fatal(err)
		}
		fields[0]["unique"] = true
		return r.mask(s, r.send(s, "PUT /v1/schema", map[string]any{"epoch": epoch, "fields": fields}).want(r.t, 422, ""))
	}
}

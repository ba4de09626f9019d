package api

import (
	"net/http"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/problem"
	"cloakroom/internal/test/described"
)

func loadAPI(t *testing.T) *described.Document {
	return described.Load(t, "../../../docs/openapi.yaml")
}

// conform checks an exchange against the description. The answer must match, and the request must match if and only if fits is true.
func conform(t *testing.T, doc *described.Document, method, path, body string, headers []string, a testResponse, fits bool) {
	t.Helper()
	doc.Check(t, exchangeOf(method, path, body, headers, a), fits)
}

func exchangeOf(method, path, body string, headers []string, a testResponse) *described.Exchange {
	e := &described.Exchange{Method: method, Target: path, Body: body, Header: http.Header{"Authorization": {"Bearer " + testToken}},
		Status: a.status, AnswerHeader: a.header, Answer: a.body}
	if body != "" {
		e.Header.Set("Content-Type", "application/json")
	}
	for _, line := range headers {
		name, value, _ := strings.Cut(line, ":")
		e.Header.Set(name, strings.TrimSpace(value))
	}
	return e
}

// fakeReceipt has the shape of a receipt. Package node checks a real one against the description.
const fakeReceipt = `{"receipt":{"format":1,"cluster":"00112233445566778899aabbccddeeff","id":"` + testID + `","erased":"2026-01-02T03:04:05Z",` +
	`"version":"0011223344556677","statement":"no longer served"},"signed":"e30=","signature":"AA==","key":"0011223344556677"}`

type goodCall struct {
	method, path, body string
	headers            []string
	status             int
}

func goodCalls() []goodCall {
	return []goodCall{
		{"POST", "/v1/subjects", `{"domain":"default","fields":{"name":"Ada","address":{"street":"x"}},"ttl":"8760h"}`, []string{"Idempotency-Key: k1"}, 201},
		{"POST", "/v1/subjects/batch", `{"subjects":[{"id":"` + testID + `","fields":{"name":"Ada"}},{"id":"` + testID + `","fields":{}}]}`, nil, 200},
		{"PUT", sub, `{"fields":{"name":"Ada"}}`, []string{`If-Match: "fe01020304050607"`}, 200},
		{"PUT", bySource, `{"issuer":"https://login.example.org","subject":"248289761001","domain":"shop","fields":{"name":"Ada"},"ttl":"8760h"}`, []string{"Idempotency-Key: k1"}, 200},
		{"POST", bySource, `{"issuer":"i","subject":"s","fields":{"name":"Ada"}}`, nil, 200},
		{"POST", bySource + "/lookup", `{"issuer":"i","subject":"s","domain":"shop"}`, nil, 200},
		{"POST", "/v1/subjects/batch", `{"subjects":[{"id":"` + testID + `","fields":{"name":"Ada"}}],"if_absent":true}`, nil, 200},
		{"POST", "/v1/subjects/sources", `{"issuer":"i","subjects":[{"id":"` + testID + `","subject":"s"}]}`, nil, 200},
		{"POST", "/v1/subjects/claim", `{"ids":["` + testID + `"]}`, nil, 200},
		{"POST", "/v1/subjects/batch", `{"subjects":[{"id":"` + testID + `","provisional":"1h","fields":{"name":"Ada"}}]}`, nil, 200},
		{"POST", "/v1/subjects/check", `{"issuer":"i","subjects":[{"id":"` + testID + `"},{"subject":"s"}]}`, nil, 200},
		{"PUT", sub + "/source", `{"issuer":"i","subject":"s"}`, nil, 200},
		{"PATCH", sub, `{"fields":{"name":null,"email":"a@b.example"}}`, nil, 200},
		{"PATCH", sub, `{"fields":{"name":"Ada"},"ttl":{"name":"24h"}}`, nil, 200},
		{"PATCH", sub, `{"fields":{}}`, []string{"Content-Type: application/merge-patch+json"}, 200},
		{"PATCH", sub, `{"fields":{"name":"Ada"}}`, []string{`Content-Type: Application/JSON; Charset="UTF-8"`}, 200},
		{"GET", sub, "", nil, 200},
		{"GET", sub + "?fields=name%2Cemail", "", nil, 200},
		{"GET", sub + "?fields=name,email", "", []string{"Cloakroom-Consistency: linearizable", "Cloakroom-Index: abc"}, 200},
		{"DELETE", sub, "", nil, 200},
		{"GET", sub + "/receipt", "", nil, 202},
		{"DELETE", sub + "?block_source=true", "", nil, 200},
		{"DELETE", sub + "/fields?fields=name", "", nil, 200},
		{"GET", sub + "/report", "", nil, 200},
		{"GET", sub + "/flags", "", nil, 200},
		{"POST", sub + "/erasure", "", nil, 200},
		{"GET", sub + "/erasure", "", nil, 200},
		{"POST", sub + "/erasure/cancel", "", nil, 200},
		{"GET", "/v1/duplicates", "", nil, 200},
		{"GET", "/v1/erasures?from=7", "", nil, 200},
		{"PATCH", sub + "/flags", `{"restrictions":{"*":true},"objections":{"ads":false},"hold":true}`, nil, 200},
		{"POST", bySource + "/block", `{"issuer":"i","subject":"s"}`, nil, 200},
		{"POST", bySource + "/unblock", `{"issuer":"i","subject":"s"}`, nil, 200},
		{"POST", "/v1/resolve", `{"ids":["` + testID + `","` + testID + `"],"fields":["name"],"form":"masked","purpose":"support"}`, nil, 200},
		{"POST", "/v1/resolve", manyIDs(1000), []string{"Cloakroom-Purpose: support"}, 200},
		{"POST", "/v1/resolve", withPartial(pageOf(quotedID, "null", "17", `"guest"`)), nil, 200},
		{"POST", "/v1/resolve", withPartial(pageOf()), nil, 200},
		{"POST", "/v1/browser-grants", `{"ids":["` + testID + `"],"fields":["name"],"origin":"https://shop.example","ttl":"1m"}`, nil, 200},
		{"POST", "/v1/browser-grants", `{"fields":["name"],"origin":"https://shop.example","write":true,"provisional":true}`, nil, 200},
		{"POST", "/v1/search", `{"field":"name","equals":"Ada"}`, nil, 200},
		{"POST", "/v1/search", `{"field":"name","contains":"ad","limit":1000,"fields":["name"],"cursor":"abc","domain":"shop","purpose":"support"}`, nil, 200},
		{"POST", "/v1/arrange", `{"ids":["` + testID + `"],"field":"name","contains":"a","order":"descending","purpose":"support"}`, nil, 200},
		{"GET", sub, "", []string{"If-None-Match: " + testTag}, 304},
		{"GET", "/v1/events", "", []string{"Last-Event-ID: abc"}, 200},
		{"GET", "/v1/events?cursor=abc", "", nil, 200},
		{"GET", "/v1/schema", "", nil, 200},
		{"POST", "/v1/schema/preview", `{"fields":[]}`, nil, 200},
		{"PUT", "/v1/schema", `{"fields":[]}`, nil, 200},
		{"POST", "/v1/token", "", []string{"Cloakroom-Token-Hash: sha256:" + strings.Repeat("0", 64)}, 200},
		{"GET", "/v1/token", "", nil, 200},
		{"GET", "/v1/backup", "", nil, 200},
		{"POST", "/v1/backup", "", nil, 200},
		{"GET", "/v1/keys", "", nil, 200},
		{"GET", "/v1/sys/status", "", nil, 200},
		{"GET", "/livez", "", nil, 200},
		{"HEAD", "/livez", "", nil, 200},
		{"HEAD", "/readyz", "", nil, 200},
		{"GET", "/readyz", "", nil, 200},
		{"GET", "/readyz?verbose", "", nil, 200},
		{"GET", "/metrics", "", nil, 200},
	}
}

// A route that does not say what it does with people would be missing from the counts in the status.
func TestEveryCallSaysHowItIsCounted(t *testing.T) {
	for path, item := range loadAPI(t).Paths.Map() {
		for method := range item.Operations() {
			x := exchange{server: &Server{}}
			c := x.findResource(strings.Replace(path, "{id}", testID, 1)).method(method)
			if !c.public && c.people == 0 {
				t.Errorf("%s %s: set people to reads, writes or neither", method, path)
			}
		}
	}
}

// TestEveryOperationConformsToTheOpenAPISpec checks the server against its description: every operation with a good request, every
// refusal and every problem.
func TestEveryOperationConformsToTheOpenAPISpec(t *testing.T) {
	doc := loadAPI(t)
	service := &fakeService{receipt: []byte(fakeReceipt), values: map[string]string{"name": "Ada"}}
	f := startServer(t, service)
	called := make(map[string]bool)
	for _, c := range goodCalls() {
		a := f.do(c.method, c.path, c.body, c.headers...)
		if a.status != c.status {
			t.Errorf("%s %s: %d %s; want %d", c.method, c.path, a.status, a.body, c.status)
		}
		conform(t, doc, c.method, c.path, c.body, c.headers, a, true)
		path, _, _ := strings.Cut(c.path, "?")
		called[c.method+" "+strings.Replace(path, testID, "{id}", 1)] = true
	}
	service.created = true
	conform(t, doc, "PUT", sub, `{"fields":{}}`, nil, f.do("PUT", sub, `{"fields":{}}`), true)
	created := `{"fields":{},"subject":"s","issuer":"i"}`
	conform(t, doc, "PUT", bySource, created, nil, f.do("PUT", bySource, created), true)
	service.missing = true
	conform(t, doc, "POST", "/v1/resolve", okIDs, nil, f.do("POST", "/v1/resolve", okIDs), true)
	service.missing, service.lost = false, true
	a := f.do("POST", "/v1/resolve", okIDs)
	conform(t, doc, "POST", "/v1/resolve", okIDs, nil, a, true)
	if a.header.Get("Retry-After") == "" || !strings.Contains(a.body, `"unavailable":["`+testID+`"]`) {
		t.Errorf("unavailable ids: %+v", a)
	}
	for path, item := range doc.Paths.Map() {
		for method := range item.Operations() {
			if !called[method+" "+path] {
				t.Errorf("%s %s is described and not tested", method, path)
			}
		}
	}
}

// TestErrorResponsesConformToTheOpenAPISpec checks the response to every refused request against the description. It
// cannot check all the requests, because JSON Schema does not see duplicate members.
func TestErrorResponsesConformToTheOpenAPISpec(t *testing.T) {
	doc := loadAPI(t)
	f := startServer(t, new(fakeService))
	for _, c := range append(bodyCases(), headerCases()...) {
		if c.status == 404 || c.status == 405 || c.body == "" && c.method == "POST" {
			continue
		}
		a := f.do(c.method, c.path, c.body, c.headers...)
		doc.CheckAnswer(t, exchangeOf(c.method, c.path, c.body, c.headers, a))
	}
}

// TestTheOpenAPISpecRejectsRequestsThatTheServerRejects checks that the description itself refuses what the
// server refuses, where JSON Schema can tell.
func TestTheOpenAPISpecRejectsRequestsThatTheServerRejects(t *testing.T) {
	doc := loadAPI(t)
	f := startServer(t, new(fakeService))
	can := []string{"a malformed id", "an empty id", "the nil id", "a braced id", "an urn", "a version 1 id", "a version 7 id", "a foreign variant",
		"1001 ids", "0 ids", "no ids", "no fields", "empty fields", "an unknown member", "a field twice", "an empty field name", "a long field name",
		"ids of the wrong type", "a bad ttl", "an empty ttl", "a bad ttl of a field", "an id in a deposit", "an empty domain", "10001 subjects", "0 subjects",
		"an unknown level", "a malformed id in the path", "a long idempotency key", "a list in If-Match", "an escaped NUL",
		"no issuer", "no subject", "an empty issuer", "an empty subject", "a long issuer", "a long subject", "a subject of the wrong type"}
	tried := 0
	for _, c := range append(bodyCases(), headerCases()...) {
		if slices.Contains(can, c.what) {
			tried++
			conform(t, doc, c.method, c.path, c.body, c.headers, f.do(c.method, c.path, c.body, c.headers...), false)
		}
	}
	if tried != len(can) {
		t.Errorf("tried %d of %d", tried, len(can))
	}
}

// TestOpenAPIKnowsTheProblems compares the catalogue with the description.
func TestOpenAPIKnowsTheProblems(t *testing.T) {
	doc := loadAPI(t)
	var got, want []string
	for _, name := range doc.Components.Schemas["ProblemType"].Value.Enum {
		got = append(got, name.(string))
	}
	for _, p := range append(problem.Data.Kinds(), problem.Kind{Name: "internal"}) {
		want = append(want, "/problems/"+p.Name)
	}
	slices.Sort(want)
	slices.Sort(got)
	if want = slices.Compact(want); !slices.Equal(got, want) {
		t.Errorf("described: %v\nthere are: %v", got, want)
	}
}

// TestOpenAPIKnowsTheResources checks that what is routed is described.
func TestOpenAPIKnowsTheResources(t *testing.T) {
	doc := loadAPI(t)
	f := startServer(t, new(fakeService))
	for path, item := range doc.Paths.Map() {
		methods := []string{"OPTIONS"} // the introduction describes this and HEAD for all paths
		if item.Get != nil && item.Head == nil {
			methods = append(methods, "HEAD")
		}
		for method := range item.Operations() {
			methods = append(methods, method)
		}
		slices.Sort(methods)
		a := f.do("BREW", strings.Replace(path, "{id}", testID, 1), "")
		if got, want := a.header.Get("Allow"), strings.Join(methods, ", "); got != want {
			t.Errorf("%s allows %q; described: %q", path, got, want)
		}
	}
}

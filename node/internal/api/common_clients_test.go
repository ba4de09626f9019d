package api

import (
	"bufio"
	"io"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/internal/problem"
)

// The tests of this file send what common HTTP clients and proxies send.

const (
	testTag  = `"fe01020304050607"`
	noFields = `{"fields":{}}`
)

func TestOrdinaryRequestsAreServed(t *testing.T) {
	f := startServer(t, new(fakeService))
	for _, text := range []string{
		request("POST", "/v1/resolve", okIDs, "Content-Type: application/json; charset=UTF8"),
		request("POST", "/v1/resolve", okIDs, "Content-Type: application/json;odata.metadata=minimal;charset=utf-8"),
		request("POST", "/v1/resolve", okIDs, "Content-Encoding: Identity"),
		request("POST", "/v1/resolve", okIDs, "Authorization: bearer  "+testToken),
		request("POST", "/v1/resolve", "\ufeff"+okIDs),
		request("POST", "//v1/resolve", okIDs),
		request("DELETE", sub, chunked("", 1), "Transfer-Encoding: chunked"),
		request("GET", sub, chunked("", 1), "Transfer-Encoding: chunked"),
		request("DELETE", sub, "", "If-Match: *"),
		request("PATCH", sub, noFields, "If-Match: *", "If-Modified-Since: Thu, 01 Jan 1970 00:00:00 GMT"),
		request("GET", "/livez?t=1", ""),
		request("GET", "/metrics?format=prometheus", ""),
	} {
		if a := f.raw(text); a.status != 200 || a.close {
			t.Errorf("%q: %+v", text, a)
		}
	}
	for query, want := range map[string]bool{marker: false, "verbose=": true, "t=1&verbose=true": true, "verbose=false": false} {
		if a := f.do("GET", "/readyz?"+query, ""); a.status != 200 || strings.Contains(a.body, "shards") != want {
			t.Errorf("/readyz?%s: %+v", query, a)
		}
	}
	f.do("GET", sub+"?fields=a&fields=b%2Cc", "")
	if got := f.service.query.Fields; len(got) != 3 || string(got[0]) != "a" || string(got[2]) != "c" {
		t.Errorf("fields %q", got)
	}
}

func TestConditionsReachTheService(t *testing.T) {
	doc, f := loadAPI(t), startServer(t, new(fakeService))
	for _, tag := range []string{"W/" + testTag, `"fe01020304050607-gzip"`} {
		a := f.do("PUT", sub, noFields, "If-Match: "+tag)
		if r := f.service.write; a.status != 200 || !r.HasIfMatch || r.IfMatch != testVersion || r.IfAbsent {
			t.Errorf("%s: %d, %+v", tag, a.status, r)
		}
		conform(t, doc, "PUT", sub, noFields, []string{"If-Match: " + tag}, a, true)
	}
	f.service.created = true
	for path, body := range map[string]string{sub: noFields, bySource: `{"fields":{},"subject":"s","issuer":"i"}`} {
		if a := f.do("PUT", path, body, "If-None-Match: *"); !f.service.write.IfAbsent || a.header.Get("Location") != sub {
			t.Errorf("%s: %+v, %+v", path, a, f.service.req)
		}
	}
}

func TestAReadWithAMatchingIfNoneMatchGets304(t *testing.T) {
	f := startTLS(t, &fakeService{values: map[string]string{"name": marker}})
	c := f.dial() // one connection: a stray body would break the next answer
	r := bufio.NewReader(c)
	for _, test := range []struct {
		query, tags string
		want        int
	}{
		{"", testTag, 304}, {"", `"x", W/` + testTag, 304}, {"", "*", 304}, {"?fields=name", testTag, 304},
		{"?fields=name,expired", testTag, 200}, {"", `"0000000000000001"`, 200}, {"", `"`, 200},
	} {
		for _, method := range []string{"HEAD", "GET"} {
			io.WriteString(c, request(method, sub+test.query, "", "If-None-Match: "+test.tags))
			if a := readTestResponse(t, r, method); a.status != test.want || a.header.Get("Etag") != testTag {
				t.Errorf("%s %+v: %d %v", method, test, a.status, a.header)
			}
		}
	}
}

func TestQuotedAndUnquotedIdempotencyKeysAreEquivalent(t *testing.T) {
	f := startServer(t, new(fakeService))
	long := strings.Repeat("k", cloakroom.MaxIdempotencyKeyBytes)
	for sent, want := range map[string]string{`k`: `k`, `"k"`: `k`, `"a b"`: `a b`, `"a\"\\"`: `a"\`, `"` + long + `"`: long,
		`"k`: `"k`, `""`: `""`, `"a"b"`: `"a"b"`, `"a\"`: `"a\"`, `"\n"`: `"\n"`} {
		a := f.do("POST", "/v1/subjects", noFields, "Idempotency-Key: "+sent)
		if got := string(f.service.write.IdempotencyKey); a.status != 201 || got != want {
			t.Errorf("%s: %d, key %s", sent, a.status, got)
		}
	}
}

func TestEveryPathAnswersOptionsAndEveryGetRouteAnswersHead(t *testing.T) {
	f := startServer(t, &fakeService{values: map[string]string{"name": marker}})
	for path, item := range loadAPI(t).Paths.Map() {
		path = strings.Replace(path, "{id}", testID, 1)
		if a := f.do("OPTIONS", path, "", "Authorization:"); a.status/100 != 2 || !strings.Contains(a.header.Get("Allow"), "OPTIONS") {
			t.Errorf("OPTIONS %s: %+v", path, a)
		}
		if item.Get == nil {
			continue
		}
		get, c := f.do("GET", path, ""), f.dial()
		io.WriteString(c, request("HEAD", path, "", "Connection: close"))
		r := bufio.NewReader(c)
		head := readTestResponse(t, r, "HEAD")
		rest, _ := io.ReadAll(r)
		for _, name := range []string{"Content-Type", "Content-Length", "Etag"} {
			if head.status != get.status || len(rest) > 0 || head.header.Get(name) != get.header.Get(name) {
				t.Errorf("%s: HEAD gets %+v and %d bytes, GET %d %v", path, head, len(rest), get.status, get.header)
			}
		}
	}
}

func TestAnOptionsHealthCheckGets503FromASealedNode(t *testing.T) {
	for want, err := range map[int]error{200: nil, 503: cloakroom.ErrSealed} {
		f := startServer(t, &fakeService{err: err})
		for _, target := range []string{"/", "*", "/readyz"} {
			if a := f.raw("OPTIONS " + target + " HTTP/1.0\r\n\r\n"); a.status != want {
				t.Errorf("%s: got %d, want %d", target, a.status, want)
			}
		}
	}
}

func TestWWWAuthenticateDistinguishesInvalidTokenFromInsufficientScope(t *testing.T) {
	f := startServer(t, &fakeService{err: cloakroom.ErrDenied})
	for sent, want := range map[string]string{"": "", " Basic eA==": "", " Bearer x": `, error="invalid_token"`, " Bearer " + testToken: `, error="insufficient_scope"`} {
		if got := f.do("GET", sub, "", "Authorization:"+sent).header.Get("Www-Authenticate"); got != `Bearer realm="cloakroom"`+want {
			t.Errorf("got %s, want …%s", got, want)
		}
	}
}

func TestEveryProblemTypeHasAPage(t *testing.T) {
	f := startServer(t, new(fakeService))
	for _, kind := range append(problem.Data.Kinds(), problem.Data.Of(io.EOF)) {
		if a := f.do("GET", "/problems/"+kind.Name, "", "Authorization:"); a.status != 200 || !strings.Contains(a.body, itoa(kind.Status)) {
			t.Errorf("%s: %+v", kind.Name, a)
		}
	}
	checkProblem(t, f.do("GET", "/problems/"+marker, ""), 404, "no-route")
}

// The client writes more than the socket buffers hold before it reads.
func TestHugeBodyGets413(t *testing.T) {
	body := strings.Repeat(marker, 1<<20)
	patient := func(c *Config) {
		c.Limits = Limits{Header: waitTimeout, Body: waitTimeout, Stall: waitTimeout, Request: waitTimeout, Write: waitTimeout}
	}
	for _, f := range []*testServer{startServer(t, new(fakeService), patient), startTLS(t, new(fakeService), patient)} {
		checkProblem(t, f.do("POST", "/v1/subjects", body), 413, "too-large")
		checkProblem(t, f.do("POST", "/v1/subjects", chunked(body, 1<<16), "Transfer-Encoding: chunked"), 413, "too-large")
		if n := residue(f); n != 0 {
			t.Errorf("%d values are left in buffers", n)
		}
	}
}

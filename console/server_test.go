package console

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"cloakroom/client"
)

// page calls a console as its page does.
type page struct {
	t              *testing.T
	origin, secret string
}

// start starts a console for nodes that the handlers play, and returns a page that has the code.
func start(t *testing.T, nodes ...http.HandlerFunc) *page {
	token, err := client.NewToken([]byte("a-token-that-only-the-console-has"))
	if err != nil {
		t.Fatal(err)
	}
	cfg := Config{Tokens: []TokenFile{{"token", token}}}
	for _, handler := range nodes {
		node := httptest.NewServer(handler)
		t.Cleanup(node.Close)
		if handler == nil {
			node.Close()
		}
		cfg.Operators = append(cfg.Operators, client.Config{Addr: node.URL})
	}
	cfg.API = func([]string) ([]client.Config, error) { return cfg.Operators, nil }
	s, err := Start(cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { s.Close() })
	origin, code, _ := strings.Cut(s.URL(), "/#code=")
	return &page{t, origin, code}
}

// post sends a request. headers are pairs of a name and a value that replace the page's own.
func (p *page) post(path, body string, headers ...string) (status int, answer string) {
	p.t.Helper()
	req, _ := http.NewRequestWithContext(p.t.Context(), http.MethodPost, p.origin+path, strings.NewReader(body))
	headers = append([]string{"Origin", p.origin, secretHeader, p.secret}, headers...)
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		p.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, _ := io.ReadAll(resp.Body)
	if !strings.Contains(resp.Header.Get("Content-Security-Policy"), "default-src 'none'") {
		p.t.Errorf("%s has no policy", path)
	}
	return resp.StatusCode, string(text)
}

func (p *page) signIn() *page {
	p.t.Helper()
	_, answer := p.post("/sign-in", "")
	in := &page{t: p.t, origin: p.origin}
	if err := json.Unmarshal([]byte(answer), &in.secret); err != nil {
		p.t.Fatal(answer)
	}
	return in
}

func TestOnlyThePageThatSignedInReachesANode(t *testing.T) {
	var reached atomic.Int32
	code := start(t, func(w http.ResponseWriter, _ *http.Request) {
		reached.Add(1)
		io.WriteString(w, `{"principals":[]}`)
	})
	if status, _ := code.post("/calls/principals", "{}", secretHeader, ""); status != 401 {
		t.Errorf("before any sign-in: got %d", status)
	}
	if status, _ := code.post("/sign-in", "", "Origin", "http://127.0.0.1:1"); status != 403 {
		t.Errorf("a sign-in from another port: got %d", status)
	}
	p := code.signIn()
	if status, _ := code.post("/sign-in", ""); status != 401 {
		t.Errorf("the code a second time: got %d", status)
	}
	rebound := "shop.example.org" + p.origin[strings.LastIndex(p.origin, ":"):]
	for _, c := range []struct {
		want    int
		headers []string
	}{
		{401, []string{secretHeader, ""}},
		{401, []string{secretHeader, code.secret}},
		{403, []string{"Origin", ""}},
		{403, []string{"Origin", "null"}},
		{403, []string{"Origin", "http://shop.example.org"}},
		{403, []string{"Origin", "http://" + rebound, "Host", rebound}},
	} {
		if status, _ := p.post("/calls/principals", "{}", c.headers...); status != c.want || reached.Load() > 0 {
			t.Errorf("%q: got %d, want %d; %d calls reached the node", c.headers, status, c.want, reached.Load())
		}
	}
	if status, answer := p.post("/calls/principals", "{}", "Origin", "http://localhost:9000", "Host", "localhost:9000"); status != 200 {
		t.Errorf("through a tunnel: got %d %s", status, answer)
	}
}

func TestBadInputReachesNoNodeAndIsNotEchoed(t *testing.T) {
	p := start(t, func(http.ResponseWriter, *http.Request) { t.Error("a node was called") }).signIn()
	for _, c := range [][2]string{
		{"resolve", `{}`},
		{"principals", `{"as":1}`},
		{"principals", `{"as":-1}`},
		{"suspend", `{"name":"../ada@example.org"}`},
		{"erase", `{"id":"ada@example.org"}`},
		{"find", `{"as":"ada@example.org"}`},
		{"find", `{"text":"` + strings.Repeat("ada@example.org", maxBody) + `"}`},
	} {
		if status, answer := p.post("/calls/"+c[0], c[1]); status == 200 || strings.Contains(answer, "ada@") {
			t.Errorf("%s %.40s: got %d %s", c[0], c[1], status, answer)
		}
	}
}

func TestAChangeGoesToTheNextNodeOnlyIfNothingWasDone(t *testing.T) {
	var got atomic.Int32
	good := func(w http.ResponseWriter, _ *http.Request) {
		got.Add(1)
		io.WriteString(w, `{"principals":[]}`)
	}
	dies := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	refuses := func(status int, name string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(status)
			fmt.Fprintf(w, `{"type":"/problems/%s","status":%d}`, name, status)
		}
	}
	for name, c := range map[string]struct {
		first      http.HandlerFunc
		call, kind string // no kind: the second node answers
	}{
		"a closed port":          {nil, "suspend", ""},
		"a sealed node":          {refuses(503, "sealed"), "suspend", ""},
		"a refusal":              {refuses(403, "denied"), "suspend", "denied"},
		"no commit in time":      {refuses(504, "outcome-unknown"), "suspend", "outcome-unknown"},
		"a lost answer":          {dies, "suspend", "outcome-unknown"},
		"a lost answer, reading": {dies, "principals", ""},
	} {
		got.Store(0)
		status, answer := start(t, c.first, good).signIn().post("/calls/"+c.call, `{"name":"shop"}`)
		if (status == 200) != (c.kind == "") || (got.Load() == 1) != (c.kind == "") || !strings.Contains(answer, c.kind) {
			t.Errorf("%s: got %d %s, and %d calls at the second node", name, status, answer, got.Load())
		}
	}
}

func TestBlockSourceIsSentOnlyIfItsBoxIsChecked(t *testing.T) {
	const id = "0b5c1f3e-8a4d-4e6f-9b2a-7c8d9e0f1a2b"
	const status = `{"id":"` + id + `","state":"scheduled"}`
	var asked atomic.Value
	p := start(t, func(w http.ResponseWriter, r *http.Request) {
		asked.Store(r.URL.String())
		io.WriteString(w, status)
	}).signIn()
	for _, c := range []struct{ call, option, want string }{
		{"schedule-erase", `"blockSource":false`, "/erasure"},
		{"schedule-erase", `"blockSource":true`, "/erasure?block_source=true"},
	} {
		_, answer := p.post("/calls/"+c.call, `{"id":"`+id+`",`+c.option+`}`)
		if got := asked.Load(); got != "/v1/subjects/"+id+c.want || strings.TrimSpace(answer) != status {
			t.Errorf("%s with %s: asked for %v, want %s; the page got %s", c.call, c.option, got, c.want, answer)
		}
	}
}

func TestOnlyLoopbackIsServed(t *testing.T) {
	for _, listen := range []string{"0.0.0.0:0", ":0", "[::]:0", "127.0.0.1", "localhost.example.org:0"} {
		if _, err := Start(Config{Listen: listen}); !errors.Is(err, ErrNotLoopback) {
			t.Errorf("%s: got %v", listen, err)
		}
	}
}

package operator_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"

	"cloakroom"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
	"cloakroom/node/operator"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeNode is a fake node. Each token is the name of the action that it allows.
type fakeNode struct {
	mu     sync.Mutex
	record []string // "caller call target outcome"
	did    []string
	fail   error // of every call
	closed error // error of the audit record
	sealed bool
	buffer []byte // the buffer that was lent last
}

func (f *fakeNode) Authenticate(token []byte, _ string) (string, error) {
	if strings.HasPrefix(string(token), "no") {
		return "", cloakroom.ErrUnauthenticated
	}
	return string(token), nil
}

func (f *fakeNode) Allow(call *operator.Call) error {
	for _, may := range strings.Split(call.Caller, "+") {
		if slices.Contains(call.Any, actions.Action(may)) {
			return nil
		}
	}
	return cloakroom.ErrDenied
}

func (f *fakeNode) Record(_ context.Context, call *operator.Call, outcome string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.closed != nil {
		return f.closed
	}
	f.record = append(f.record, strings.Join([]string{call.Caller, call.Name, call.Target, outcome}, " "))
	return nil
}

func (f *fakeNode) do(parts ...string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.did = append(f.did, strings.Join(parts, " "))
	return f.fail
}

func (f *fakeNode) Public() sysapi.Public {
	return sysapi.Public{Node: "n1", Stage: "ready", Sealed: f.sealed, Ready: !f.sealed, Cluster: "c1", Fingerprint: "sha256:x"}
}

func (f *fakeNode) Authority() ([]byte, error) { return []byte("-----BEGIN CERTIFICATE-----\n"), nil }

func (f *fakeNode) FullStatus(context.Context) ([]byte, error) {
	return []byte(`{"node":"n1","directory":{"leader":"n1"},"shards":[{"shard":0}],"subjects":7}`), f.fail
}

func (f *fakeNode) Ready(verbose bool) ([]byte, error) {
	if f.sealed {
		return nil, cloakroom.ErrSealed
	}
	if verbose {
		return []byte(`{"ready":true,"shards":[]}`), nil
	}
	return nil, nil
}

func (f *fakeNode) MetricsPage() (http.Handler, error) {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, "cloakroom_up 1\n") }), f.fail
}

// calls registers one handler of each shape: with a document, a query, a share or nothing in the request.
func (f *fakeNode) calls() (mux operator.Mux) {
	type none = sysapi.None
	operator.Handle(&mux, sysapi.NodeUnseal, func(_ context.Context, _ *operator.Call, share sysapi.Share) (sysapi.UnsealStatus, error) {
		return sysapi.UnsealStatus{Sealed: true, Given: 1, Needed: 2}, f.do("unseal", string(share))
	})
	operator.Handle(&mux, sysapi.NodesList, func(context.Context, *operator.Call, none) (sysapi.NodeList, error) {
		return sysapi.NodeList{Nodes: []sysapi.Node{{Name: "n2"}}}, f.fail
	})
	operator.Handle(&mux, sysapi.NodesShow, func(_ context.Context, call *operator.Call, _ none) (sysapi.Node, error) {
		if call.Target != "n2" {
			return sysapi.Node{}, cloakroom.ErrNoNode
		}
		return sysapi.Node{Name: "n2", Drain: &sysapi.Drain{Left: 3}}, nil
	})
	operator.Handle(&mux, sysapi.NodesDrain, func(_ context.Context, call *operator.Call, req sysapi.DrainNode) (none, error) {
		return none{}, f.do("drain", call.Caller, call.Target, flag("leaders", req.LeadersOnly), flag("cancel", req.Cancel))
	})
	operator.Handle(&mux, sysapi.NodesRemove, func(_ context.Context, call *operator.Call, _ none) (none, error) {
		query, err := call.Query("dead")
		if err != nil {
			return none{}, err
		}
		return none{}, f.do("remove", call.Caller, call.Target, flag("dead", query.Has("dead")))
	})
	operator.Handle(&mux, sysapi.NodesAdmit, func(_ context.Context, call *operator.Call, req sysapi.AdmitNode) (none, error) {
		return none{}, f.do("admit", call.Caller, call.Target, req.Fingerprint)
	})
	return mux
}

func (f *fakeNode) allocBuffer(size int) ([]byte, func(), error) {
	f.buffer = make([]byte, size)
	return f.buffer, func() { clear(f.buffer) }, nil
}

func flag(name string, set bool) string {
	if set {
		return name
	}
	return "-"
}

// startServer starts a server on a unix socket or with TLS, and returns the means to call it.
func startServer(t *testing.T, f *fakeNode, change func(*operator.Config)) func(token, method, path, body string) (int, string) {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	// Only this server's certificate and client are used.
	secure := httptest.NewTLSServer(http.NotFoundHandler())
	t.Cleanup(secure.Close)
	cfg := operator.Config{
		Authorizer: f, Health: f, Mux: f.calls(), Listener: listener, TLS: secure.TLS,
		CaughtUp: func(context.Context) error { return cloakroom.ErrStarting },
		Allocate: f.allocBuffer, Random: func(id []byte) { id[0]++ },
	}
	if change != nil {
		change(&cfg)
	}
	s, err := operator.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	s.Start()
	t.Cleanup(func() {
		if err := s.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
	scheme := "https://"
	if cfg.TLS == nil {
		scheme = "http://"
	}
	client := secure.Client()
	t.Cleanup(client.CloseIdleConnections)
	return func(token, method, path, body string) (int, string) {
		t.Helper()
		req, err := http.NewRequest(method, scheme+listener.Addr().String()+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
		if body != "" {
			req.Header.Set("Content-Type", "application/json")
		}
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		answer, err := io.ReadAll(resp.Body)
		if err != nil {
			t.Fatal(err)
		}
		return resp.StatusCode, strings.TrimSpace(string(answer))
	}
}

func TestEachRouteCallsTheNodeAndReturnsItsAnswer(t *testing.T) {
	f := &fakeNode{}
	call := startServer(t, f, nil)
	for _, test := range []struct {
		token, method, path, body string
		status                    int
		want, did                 string
	}{
		{"", "GET", "/livez", "", 200, `{"live":true}`, ""},
		{"", "GET", "/readyz", "", 200, `{"ready":true}`, ""},
		{"", "GET", "/readyz?caught-up", "", 503, "starting", ""},
		{"", "GET", "/readyz?verbose", "", 200, `"shards":[]`, ""},
		{"", "GET", "/v1/sys/status", "", 200, `"fingerprint":"sha256:x"`, ""},
		{"status", "GET", "/v1/sys/status", "", 200, `"subjects":7`, ""},
		{"operate", "GET", "/v1/sys/status", "", 200, `"stage":"ready"`, ""},
		{"status", "GET", "/v1/sys/shards", "", 200, `{"directory":{"leader":"n1"},"shards":[{"shard":0}]}`, ""},
		{"metrics", "GET", "/metrics", "", 200, "cloakroom_up 1", ""},
		{"custody", "GET", "/v1/sys/nodes", "", 200, `"name":"n2"`, ""},
		{"operate", "GET", "/v1/sys/nodes/n2", "", 200, `"drain":{"done":false,"left":3}`, ""},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", `{}`, 200, `{}`, "drain operate n2 - -"},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", `{"leaders_only":true}`, 200, `{}`, "drain operate n2 leaders -"},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", `{"cancel":true}`, 200, `{}`, "drain operate n2 - cancel"},
		{"operate", "DELETE", "/v1/sys/nodes/n2", "", 200, `{}`, "remove operate n2 -"},
		{"operate", "DELETE", "/v1/sys/nodes/n2?dead=true", "", 200, `{}`, "remove operate n2 dead"},
		{"custody", "POST", "/v1/sys/nodes/n2/admit", `{"fingerprint":"sha256:y"}`, 200, `{}`, "admit custody n2 sha256:y"},
		{"", "POST", "/v1/sys/unseal", `{"share":"cloakroom-share-1.abc"}`, 200, `{"sealed":true,"given":1,"needed":2}`, "unseal cloakroom-share-1.abc"},
	} {
		f.did = nil
		status, body := call(test.token, test.method, test.path, test.body)
		if status != test.status || !strings.Contains(body, test.want) || strings.Join(f.did, "; ") != test.did {
			t.Errorf("%s %s %s: %d %s, did %q", test.method, test.path, test.body, status, body, f.did)
		}
	}
}

func TestBadRequestsGetAProblemDocumentAndChangeNothing(t *testing.T) {
	f := &fakeNode{}
	call := startServer(t, f, nil)
	for _, test := range []struct {
		token, method, path, body string
		status                    int
		problem                   string
	}{
		{"", "GET", "/v1/sys/nodes", "", 401, "unauthenticated"},
		{"nobody", "GET", "/v1/sys/nodes", "", 401, "unauthenticated"},
		{"nobody", "GET", "/v1/sys/status", "", 401, "unauthenticated"},
		{"resolve", "GET", "/v1/sys/nodes", "", 403, "denied"},
		{"access", "POST", "/v1/sys/nodes/n2/drain", `{}`, 403, "denied"},
		{"operate", "POST", "/v1/sys/nodes/n2/admit", `{"fingerprint":"f"}`, 403, "denied"},
		{"operate", "GET", "/v1/sys/nodes/n9", "", 404, "no-node"},
		{"operate", "GET", "/v1/sys", "", 404, "no-route"},
		{"operate", "GET", "/v1/sys/nodes/N9", "", 404, "no-route"},
		{"operate", "GET", "/v1/sys/nodes/n%31", "", 404, "no-route"},
		{"operate", "GET", "/v1/sys/nodes/n1/", "", 404, "no-route"},
		{"operate", "GET", "/v1/sys/nodes//drain", "", 404, "no-route"},
		{"operate", "GET", "/v1/subjects", "", 404, "no-route"},
		{"operate", "PUT", "/v1/sys/nodes/n1", "", 405, "method-not-allowed"},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", "", 415, "media-type"},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", `{"leader_only":true}`, 400, "malformed"},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", `{"Cancel":true}`, 400, "malformed"},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", `{"cancel":true,"cancel":false}`, 400, "malformed"},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", `{} {}`, 400, "malformed"},
		{"operate", "POST", "/v1/sys/nodes/n2/drain", strings.Repeat(" ", 65<<10), 413, "too-large"},
		{"operate", "DELETE", "/v1/sys/nodes/n2?deaf=true", "", 400, "malformed"},
		{"operate", "DELETE", "/v1/sys/nodes/n2", "{}", 400, "malformed"},
		{"operate", "GET", "/v1/sys/nodes?x", "", 400, "malformed"},
		{"", "GET", "/v1/sys/status?loud", "", 400, "malformed"},
		{"", "POST", "/v1/sys/unseal", `{"share":"a\n"}`, 400, "malformed"},
		{"", "POST", "/v1/sys/unseal", `{"share":"a","share":"b"}`, 400, "malformed"},
		{"", "POST", "/v1/sys/unseal", `{"share":"a`, 400, "malformed"},
		{"", "POST", "/v1/sys/unseal", `{"key":"a"}`, 400, "malformed"},
		{"", "POST", "/v1/sys/unseal", `{"share":"` + strings.Repeat("a", 5000) + `"}`, 413, "too-large"},
	} {
		status, body := call(test.token, test.method, test.path, test.body)
		var p struct{ Type, Title, Instance, Request string }
		if err := json.Unmarshal([]byte(body), &p); err != nil {
			t.Errorf("%s %s: %v", test.method, test.path, err)
		}
		if status != test.status || strings.TrimPrefix(p.Type, "/problems/") != test.problem || status > 299 && (len(p.Request) != 32 || p.Instance != "/requests/"+p.Request) {
			t.Errorf("%s %s %.60s: %d %s, want %d %s", test.method, test.path, test.body, status, body, test.status, test.problem)
		}
	}
	if len(f.did) > 0 {
		t.Errorf("done all the same: %q", f.did)
	}
}

// Every change is audited before and after it is made, and a refusal once. A change that cannot be
// audited is not made.
func TestChangesAreAuditedBeforeAndAfterAndRefusedIfAuditingFails(t *testing.T) {
	f := &fakeNode{}
	call := startServer(t, f, nil)
	check := func(want ...string) {
		t.Helper()
		if !slices.Equal(f.record, want) {
			t.Errorf("recorded %q, want %q", f.record, want)
		}
		f.record = nil
	}
	call("operate", "POST", "/v1/sys/nodes/n2/drain", `{}`)
	check("operate drain-node n2 intent", "operate drain-node n2 ok")
	call("access", "POST", "/v1/sys/nodes/n2/drain", `{}`)
	check("access drain-node n2 denied")
	call("", "POST", "/v1/sys/unseal", `{"share":"abc"}`)
	check(" unseal  intent", " unseal  ok")
	call("resolve", "GET", "/v1/sys/status", "")
	check("resolve status  denied")
	f.fail = cloakroom.Because(cloakroom.ErrState, "n2 is a member already")
	status, body := call("custody", "POST", "/v1/sys/nodes/n2/admit", `{"fingerprint":"f"}`)
	if status != 409 || !strings.Contains(body, `"detail":"n2 is a member already"`) {
		t.Errorf("%d %s", status, body)
	}
	check("custody admit-node n2 intent", "custody admit-node n2 state")

	f.did, f.closed = nil, cloakroom.ErrAuditUnavailable
	if status, body := call("operate", "DELETE", "/v1/sys/nodes/n2", ""); status != 503 || len(f.did) > 0 {
		t.Errorf("not recorded: %d %s, did %q", status, body, f.did)
	}
}

// An error may carry both an unknown outcome and its cause. It must not become a 503, which promises that nothing was done.
func TestAnUnknownOutcomeIsAnswered504WhateverItsCause(t *testing.T) {
	f := &fakeNode{}
	call := startServer(t, f, nil)
	for _, why := range []error{cloakroom.ErrUnavailable, cloakroom.ErrStarting, cloakroom.ErrConflict, context.DeadlineExceeded} {
		f.fail = fmt.Errorf("change directory: %w: %w", cloakroom.ErrOutcomeUnknown, why)
		if status, body := call("operate", "POST", "/v1/sys/nodes/n2/drain", `{}`); status != 504 || !strings.Contains(body, "outcome-unknown") || strings.Contains(body, "idempotency") {
			t.Errorf("unknown because of %q: %d %s", why, status, body)
		}
	}
}

// A refusal names the action that the call needs.
func TestADeniedCallNamesTheActionThatTheCallerLacks(t *testing.T) {
	call := startServer(t, &fakeNode{}, nil)
	for path, want := range map[string]string{"/v1/sys/nodes/n2/drain": "the action operate", "/v1/sys/nodes/n2/admit": "the action custody"} {
		if _, body := call("access", "POST", path, `{}`); !strings.Contains(body, want) {
			t.Errorf("%s: %s", path, body)
		}
	}
	if _, body := call("access", "GET", "/v1/sys/nodes", ""); !strings.Contains(body, "one of the actions status, operate, custody") {
		t.Error(body)
	}
}

// The cause of an internal error is logged, and not sent to the caller.
func TestInternalErrorsHideTheirCause(t *testing.T) {
	f := &fakeNode{fail: errors.New("dial 10.1.2.3")}
	call := startServer(t, f, nil)
	if status, body := call("operate", "GET", "/v1/sys/nodes", ""); status != 500 || strings.Contains(body, "10.1") || !strings.Contains(body, "internal error") {
		t.Errorf("%d %s", status, body)
	}
}

func TestASealedNodeReportsThatItIsSealedAndNotReady(t *testing.T) {
	call := startServer(t, &fakeNode{sealed: true}, nil)
	if status, body := call("operate", "GET", "/v1/sys/status", ""); status != 200 || !strings.Contains(body, `"sealed":true`) || strings.Contains(body, "subjects") {
		t.Errorf("%d %s", status, body)
	}
	if status, body := call("", "GET", "/readyz", ""); status != 503 || !strings.Contains(body, "sealed") {
		t.Errorf("%d %s", status, body)
	}
}

// What net/http and crypto/tls read of a share is wiped before it is used.
func TestUnsealWipesTheShareFromRequestBuffers(t *testing.T) {
	f := &fakeNode{}
	var accepted recordingListener
	call := startServer(t, f, func(cfg *operator.Config) {
		accepted.Listener = cfg.Listener
		cfg.Listener, cfg.TLS = &accepted, nil
	})
	if status, body := call("", "POST", "/v1/sys/unseal", `{"share":"cloakroom-share-1.secret"}`); status != 200 {
		t.Fatalf("%d %s", status, body)
	}
	if len(f.did) != 1 || f.did[0] != "unseal cloakroom-share-1.secret" {
		t.Errorf("did %q", f.did)
	}
	if len(accepted.buffers) == 0 {
		t.Fatal("no read was seen")
	}
	for _, b := range append(accepted.buffers, f.buffer) {
		if strings.Contains(string(b), "secret") {
			t.Error("a buffer still holds the share")
		}
	}
}

// recordingListener records the buffers that connections are read into.
type recordingListener struct {
	net.Listener
	buffers [][]byte
}

func (l *recordingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return &recordingConn{c, l}, err
}

type recordingConn struct {
	net.Conn
	l *recordingListener
}

func (c *recordingConn) Read(p []byte) (int, error) {
	c.l.buffers = append(c.l.buffers, p[:cap(p)])
	return c.Conn.Read(p)
}

func TestNewReportsAllFaults(t *testing.T) {
	_, err := operator.New(operator.Config{Limits: operator.Limits{Connections: -1}})
	if err == nil {
		t.Fatal("taken")
	}
	for _, want := range []string{"Authorizer", "Health", "Listener", "Allocate", "Random", "limits"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("%v: want %s", err, want)
		}
	}
}

// A plain HTTP request to a TLS port gets an explanation, even if it is long, and has no effect.
func TestPlainHTTPIsToldToUseTLS(t *testing.T) {
	f := &fakeNode{}
	var addr string
	startServer(t, f, func(cfg *operator.Config) { addr = cfg.Listener.Addr().String() })
	resp, err := http.Post("http://"+addr+"/v1/sys/nodes/n2/drain", "application/json", strings.NewReader(strings.Repeat(" ", 20<<10)+"{}"))
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != 400 || !strings.Contains(string(text), "use https://") || len(f.did) > 0 {
		t.Errorf("%d %s, %v, did %q", resp.StatusCode, text, err, f.did)
	}
}

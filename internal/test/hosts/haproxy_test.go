//go:build linux

package hosts

import (
	"bufio"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// stubNodes stand in for three nodes, so that an attempt can fail on demand. The header Fault lists how the first
// attempts of a call fail, and the header Call names the call.
type stubNodes struct {
	*haproxy
	client      *http.Client
	connections atomic.Int64 // those that have carried a call
	checks      atomic.Int64
	unnamed     atomic.Int64 // calls and checks without stubName as their SNI

	mu       sync.Mutex
	attempts map[string][]stubAttempt
	peers    map[string]bool
}

type stubAttempt struct {
	node  string
	bytes int64
}

// stubName is in the certificate of httptest.
const stubName = "cloakroom.example.com"

// startStubNodes starts the stand-ins and the proxy. edits change the proxy's file.
func startStubNodes(t *testing.T, edits ...string) *stubNodes {
	return startStubNodesAt(t, freePort(t), []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}, edits...)
}

func startStubNodesAt(t *testing.T, port string, ips []string, edits ...string) *stubNodes {
	s := &stubNodes{attempts: map[string][]stubAttempt{}, peers: map[string]bool{}}
	s.client = &http.Client{Timeout: defaultTimeout, Transport: &http.Transport{DisableKeepAlives: true}} // as in PHP
	var ca []byte
	for _, ip := range ips {
		listener, err := net.Listen("tcp", ip+":"+port)
		must(t, err)
		node := &httptest.Server{Listener: listener, Config: &http.Server{Handler: s, ErrorLog: log.New(io.Discard, "", 0)}}
		node.StartTLS()
		t.Cleanup(node.Close)
		ca = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: node.Certificate().Raw})
	}
	s.haproxy = startHAProxy(t, string(ca), port, ips, append([]string{sharedName, stubName}, edits...)...)
	return s
}

// withoutChecks keeps a busy machine from dropping a node, in tests that count attempts.
var withoutChecks = []string{"default-server check", "default-server no-check", "timeout connect 400ms", "timeout connect 10s"}

func (s *stubNodes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.TLS.ServerName != stubName {
		s.unnamed.Add(1)
	}
	if r.URL.Path == "/readyz" {
		s.checks.Add(1)
		return
	}
	size, _ := io.Copy(io.Discard, r.Body) // a short body shows in size
	faults := strings.Fields(r.Header.Get("Fault"))
	attempt := s.record(r, size)
	if attempt > len(faults) {
		return
	}
	switch fault := faults[attempt-1]; fault {
	case "503":
		w.WriteHeader(http.StatusServiceUnavailable)
	case "504":
		w.WriteHeader(http.StatusGatewayTimeout)
	case "close":
		panic(http.ErrAbortHandler)
	case "reset": // as when a process dies with unread data
		conn, _, _ := http.NewResponseController(w).Hijack()
		socket := conn.(*tls.Conn).NetConn().(*net.TCPConn)
		socket.SetLinger(0)
		socket.Close()
	case "stream":
		fmt.Fprintln(w, "event: hello")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	default:
		delay, _ := time.ParseDuration(fault)
		select {
		case <-time.After(delay):
		case <-r.Context().Done():
		}
	}
}

// record notes an attempt, and returns how many its call has had.
func (s *stubNodes) record(r *http.Request, size int64) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.peers[r.RemoteAddr] {
		s.peers[r.RemoteAddr] = true
		s.connections.Add(1)
	}
	call := r.Header.Get("Call")
	s.attempts[call] = append(s.attempts[call], stubAttempt{fmt.Sprint(r.Context().Value(http.LocalAddrContextKey)), size})
	return len(s.attempts[call])
}

// call sends a request such as "GET /path", and returns its status, or 0, and its attempts. headers are pairs of name and value.
func (s *stubNodes) call(t *testing.T, request, body, fault string, headers ...string) (int, []stubAttempt) {
	t.Helper()
	method, path, _ := strings.Cut(request, " ")
	name := fmt.Sprint(t.Name(), request, len(body), fault, headers)
	r, err := http.NewRequestWithContext(t.Context(), method, s.URL+path, strings.NewReader(body))
	if err != nil {
		t.Error(err)
		return 0, nil
	}
	r.Header = http.Header{"Call": {name}, "Fault": {fault}, "Authorization": {"Bearer " + stubToken}}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	status := 0
	if answer, err := s.client.Do(r); err == nil {
		status = answer.StatusCode
		answer.Body.Close()
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	attempts := s.attempts[name]
	delete(s.attempts, name)
	return status, attempts
}

const (
	stubToken  = "the-token-of-the-site"
	stubID     = "63b6f1de-8c3f-4a1e-9d7a-0f6f3c1b2a4d"
	stubPerson = "/v1/subjects/" + stubID
	stubBody   = `{"fields":{"display_name":"Ada Lovelace"}}`
)

var (
	withKey     = []string{"Idempotency-Key", "k1"}
	withVersion = []string{"If-Match", `"00000000000000a1"`}
	withBoth    = []string{"Idempotency-Key", "k1", "If-Match", `"00000000000000a1"`}
	asPage      = []string{"Cloakroom-Page", "true"}
)

func TestIntegrationHAProxyRepeatsOnlyWhatIsSafe(t *testing.T) {
	integration(t, "haproxy")
	t.Parallel()
	s := startStubNodes(t, withoutChecks...)
	s.awaitReady(t)
	for _, c := range []struct {
		request  string
		headers  []string
		repeated bool
	}{
		{"POST /v1/resolve", nil, true},
		{"POST /v1/search", nil, true},
		{"POST /v1/arrange", nil, true},
		{"POST /v1/subjects/claim", nil, true},
		{"POST /v1/subjects/by-source", nil, true},
		{"GET " + stubPerson + "?fields=email", nil, true},
		{"POST " + stubPerson + "/erasure", nil, true},
		{"POST /v1/subjects", withKey, true},
		{"POST /v1/subjects/batch", withKey, true},
		{"PATCH " + stubPerson, withBoth, true},
		{"PUT " + stubPerson, withBoth, true},

		{"POST /v1/subjects", nil, false},
		{"POST /v1/subjects", []string{"Idempotency-Key", ""}, false},
		{"POST /v1/subjects", asPage, false},
		{"POST /v1/subjects/batch", nil, false},
		{"PATCH " + stubPerson, withKey, false},
		{"PATCH " + stubPerson, withVersion, false},
		{"PATCH " + stubPerson, []string{"Idempotency-Key", "k1", "If-Match", "*"}, false},
		{"PUT " + stubPerson, nil, false},
		{"PUT " + stubPerson, withKey, false},
		{"PUT /v1/subjects/by-source", withKey, false},
		{"PATCH " + stubPerson + "/flags", withBoth, false},
		{"POST " + stubPerson + "/erasure/cancel", withKey, false},
		{"PUT /v1/schema", withBoth, false},
	} {
		for _, fault := range []string{"503", "504", "close", "reset"} {
			status, attempts := s.call(t, c.request, stubBody, fault, c.headers...)
			switch {
			case !c.repeated && (status == http.StatusOK || len(attempts) != 1):
				t.Errorf("%s %v after %s: status %d after %v, want one failed attempt", c.request, c.headers, fault, status, attempts)
			case c.repeated && (status != http.StatusOK || len(attempts) != 2 || attempts[0].node == attempts[1].node):
				t.Errorf("%s %v after %s: status %d after %v, want 200 from a second node", c.request, c.headers, fault, status, attempts)
			}
		}
	}
	if status, attempts := s.call(t, "POST /v1/resolve", "{}", "503 close"); status != http.StatusOK || len(attempts) != 3 {
		t.Errorf("after two failures: status %d after %v, want 200 at the third attempt", status, attempts)
	}
	if status, attempts := s.call(t, "POST /v1/resolve", "{}", "20s 20s 20s 20s", asPage...); status != http.StatusGatewayTimeout || len(attempts) != 3 {
		t.Errorf("a page at slow nodes: status %d after %v, want 504 after three attempts", status, attempts)
	}
	s.checkHoldsNone(t, stubID, stubToken, "Lovelace")
}

func TestIntegrationHAProxyPassesLargeBodiesAndEvents(t *testing.T) {
	integration(t, "haproxy")
	t.Parallel()
	s := startStubNodes(t, withoutChecks...)
	s.awaitReady(t)

	ids := strings.Repeat("        \""+stubID+"\",\n", 1000) // as PHP's JSON_PRETTY_PRINT writes them
	status, attempts := s.call(t, "POST /v1/resolve", ids, "503", "Long-Token", strings.Repeat("j", 16<<10))
	if status != http.StatusOK || len(attempts) != 2 || attempts[1].bytes != int64(len(ids)) {
		t.Errorf("1,000 ids: status %d after %v, want the whole body at a second node", status, attempts)
	}
	status, attempts = s.call(t, "POST /v1/subjects/batch", strings.Repeat("x", 16<<20), "", withKey...)
	if status != http.StatusOK || len(attempts) != 1 || attempts[0].bytes != 16<<20 {
		t.Errorf("16 MiB: status %d after %v", status, attempts)
	}

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.URL+"/v1/events", nil)
	must(t, err)
	request.Header.Set("Fault", "stream")
	events, err := s.client.Do(request)
	must(t, err)
	defer events.Body.Close()
	if line, err := bufio.NewReader(events.Body).ReadString('\n'); line != "event: hello\n" {
		t.Errorf("the open stream gives %q, %v", line, err)
	}

	before := s.connections.Load()
	for range 100 {
		s.call(t, "POST /v1/resolve", "{}", "")
	}
	if opened := s.connections.Load() - before; opened > 20 {
		t.Errorf("100 calls have opened %d connections to nodes", opened)
	}
}

func TestIntegrationHAProxyShortensOnlyAPagesTimeout(t *testing.T) {
	integration(t, "haproxy")
	t.Parallel()
	s := startStubNodes(t, withoutChecks...)
	s.awaitReady(t)
	var calls sync.WaitGroup
	for _, c := range []struct {
		request, fault string
		headers        []string
		repeated       bool
	}{
		{"POST /v1/resolve", "3s", asPage, true},
		{"POST /v1/resolve", "3s", nil, false},
		{"POST /v1/search", "3s", asPage, false},
		{"POST /v1/resolve", "20s", nil, true},
		{"GET " + stubPerson, "20s", nil, true},
		{"POST /v1/subjects", "20s", withKey, true},
		{"PATCH " + stubPerson, "20s", withBoth, true},
		{"PATCH " + stubPerson, "10s", withKey, false},
		{"POST /v1/subjects/batch", "10s", withKey, false},
		{"DELETE " + stubPerson, "10s", nil, false},
		{"POST " + stubPerson + "/erasure", "30s", nil, false},
	} {
		calls.Go(func() {
			status, attempts := s.call(t, c.request, "{}", c.fault, c.headers...)
			if status != http.StatusOK || (len(attempts) > 1) != c.repeated {
				t.Errorf("%s %v at a node that needs %s: status %d after %v, want repeated=%t", c.request, c.headers, c.fault, status, attempts, c.repeated)
			}
		})
	}
	calls.Wait()
}

func TestIntegrationHAProxyVerifiesTheNodes(t *testing.T) {
	integration(t, "haproxy")
	t.Parallel()
	for name, edit := range map[string][]string{
		"another name":      {stubName, "cloakroom.example.net"},
		"another authority": {"/etc/haproxy/cloakroom-ca.pem", "/etc/ssl/certs/ca-certificates.crt\n# /etc/haproxy/"},
	} {
		t.Run(name, func(t *testing.T) {
			s := startStubNodes(t, edit...)
			s.AwaitLine(t, "Layer6 invalid response", defaultTimeout)
			if status, attempts := s.call(t, "POST /v1/resolve", "{}", ""); status != http.StatusServiceUnavailable || len(attempts) > 0 {
				t.Errorf("status %d after %v, want 503 and no attempt", status, attempts)
			}
		})
	}
}

// From 3.3 on, HAProxy's default is to send the Host of the site's request as SNI, and to expect that in the certificate.
func TestIntegrationHAProxySendsTheClustersNameAsSNI(t *testing.T) {
	integration(t, "haproxy")
	t.Parallel()
	s := startStubNodes(t)
	Await(t, defaultTimeout, func() error {
		if s.checks.Load() == 0 {
			return errors.New("no check has arrived")
		}
		return nil
	})
	s.awaitReady(t)
	if n := s.unnamed.Load(); n > 0 {
		t.Errorf("%d calls and checks lacked the name", n)
	}
}

func TestIntegrationHAProxyTakesAListOfAddresses(t *testing.T) {
	integration(t, "haproxy")
	t.Parallel()
	port := freePort(t)
	config := readText(t, "../../../deploy/haproxy/haproxy.cfg")
	_, byName, _ := strings.Cut(config, "for each node.\n")
	_, list, _ := strings.Cut(readText(t, "../../../docs/operate/haproxy.md"), "```haproxy\n")
	list, _, _ = strings.Cut(list, "```")
	list = strings.NewReplacer("192.0.2.", "127.0.0.", ":8200", ":"+port).Replace(list)
	s := startStubNodesAt(t, port, []string{"127.0.0.11", "127.0.0.12", "127.0.0.13"}, append([]string{byName, list}, withoutChecks...)...)
	s.dns.fail(true)
	s.awaitReady(t)
	if status, attempts := s.call(t, "POST /v1/resolve", "{}", "503 close"); status != http.StatusOK || len(attempts) != 3 {
		t.Errorf("status %d after %v, want 200 at the third attempt", status, attempts)
	}
	if _, stderr, code := run(s.reloadCheck()); code != 0 {
		t.Errorf("a reload is refused: %s", stderr)
	}
}

// reloadCheck returns what Debian's unit runs before it signals a reload.
func (h *haproxy) reloadCheck() *exec.Cmd {
	check := h.command("-Ws", "-c", "-q")
	check.Env = append(check.Env, fmt.Sprint("MAINPID=", h.PID()))
	return check
}

// A reload starts a new process, which must not wait for an answer to HAProxy's own question to DNS.
func TestIntegrationHAProxyKeepsItsNodesThroughAReload(t *testing.T) {
	integration(t, "haproxy")
	t.Parallel()
	t.Run("the system knows the name", func(t *testing.T) {
		// HAProxy's name server does not know localhost.
		s := startStubNodesAt(t, freePort(t), []string{"127.0.0.1"}, append([]string{"${CLOAKROOM_NAME}:", "ipv4@localhost:"}, withoutChecks...)...)
		s.awaitReady(t)
		if _, stderr, code := run(s.reloadCheck()); code != 0 {
			t.Errorf("a reload is refused: %s", stderr)
		}
	})
	t.Run("the system's DNS is down", func(t *testing.T) {
		s := startStubNodes(t, withoutChecks...)
		s.awaitReady(t) // a start does not need it
		if _, _, code := run(s.reloadCheck()); code == 0 {
			t.Error("a reload is allowed, and would forget the nodes")
		}
	})
}

// HAProxy's default is to drop the nodes after 30 seconds without an answer from DNS.
func TestIntegrationHAProxyKeepsTheNodesWhileDNSFails(t *testing.T) {
	integration(t, "haproxy")
	t.Parallel()
	s := startStubNodes(t, withoutChecks...)
	s.awaitReady(t)
	s.dns.fail(true)
	begun := time.Now()
	Await(t, defaultTimeout, func() error {
		if status, _ := s.call(t, "POST /v1/resolve", "{}", ""); status != http.StatusOK {
			t.Fatalf("status %d after %v without DNS", status, time.Since(begun))
		}
		if time.Since(begun) < 35*time.Second {
			return fmt.Errorf("DNS has failed for only %v", time.Since(begun))
		}
		return nil
	})
}

package client

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
)

// scenario is one of testdata/outages.txt, which explains the lines. It is also the transport to its nodes.
type scenario struct {
	timeout     time.Duration
	phases      []phase
	frozenFrom  time.Duration
	frozenUntil time.Duration
	calls       [][]string
	start       time.Time
	open        atomic.Int64 // requests that are under way
}

type phase struct {
	from  time.Duration
	nodes []string
}

// requestsKey is the context key of the counter of a call's requests.
type requestsKey struct{}

func TestReadsFailFastDuringAnOutageAndResumeWhenItEnds(t *testing.T) {
	text, err := os.ReadFile("testdata/outages.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, block := range strings.Split(string(text), "\nscenario ")[1:] {
		name, lines, _ := strings.Cut(block, "\n")
		t.Run(name, func(t *testing.T) { synctest.Test(t, parseScenario(lines).run) })
	}
}

func TestAFailedCallReportsANodesRefusalAndNotALaterDeadAddress(t *testing.T) {
	for _, other := range []string{"down", "proxy", "loses"} {
		synctest.Test(t, func(t *testing.T) {
			s := parseScenario("nodes 0 sealed " + other + "\nnodes 1 " + other + " " + other)
			s.start = time.Now()
			c, err := New(Config{Addr: "a,b", Transport: s, Total: 6 * time.Second})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			ctx := context.WithValue(t.Context(), requestsKey{}, new(atomic.Int64))
			_, err = c.Resolve(ctx, []cloakroom.Pseudonym{parse(t, adaID)}, nameQuery)
			if p := nodeProblem(err); p == nil || p.Name() != "sealed" {
				t.Errorf("a read beside %s: got %v", other, err)
			}
			s.start = time.Now()
			c.current.Store(&c.nodes[0])
			_, err = c.Deposit(ctx, Subject{})
			if err == nil || !strings.Contains(err.Error(), "503") {
				t.Errorf("a write beside %s: got %v", other, err)
			}
			if other == "loses" && nodeProblem(err) != nil {
				t.Errorf("the refusal hides that the write may have been applied: %v", err)
			}
		})
	}
}

func parseScenario(text string) *scenario {
	s := &scenario{timeout: 6 * time.Second}
	for line := range strings.Lines(strings.TrimSpace(text)) {
		switch words := strings.Fields(line); words[0] {
		case "timeout":
			s.timeout = millis(words[1])
		case "nodes":
			s.phases = append(s.phases, phase{millis(words[1]), words[2:]})
		case "frozen":
			s.frozenFrom = millis(words[1])
			s.frozenUntil = millis(words[2])
		default:
			s.calls = append(s.calls, words)
		}
	}
	return s
}

func millis(text string) time.Duration {
	n, err := strconv.Atoi(text)
	if err != nil {
		panic(err)
	}
	return time.Duration(n) * ms
}

// parseRange reads "1" or "1..2".
func parseRange(text string) (least, most time.Duration) {
	first, last, _ := strings.Cut(text, "..")
	return millis(first), millis(cmp.Or(last, first))
}

func inRange(n time.Duration, text string) bool {
	least, most := parseRange(text)
	return least <= n && n <= most
}

func (s *scenario) run(t *testing.T) {
	addresses := []string{"a", "b", "c"}[:len(s.phases[0].nodes)]
	c, err := New(Config{Addr: strings.Join(addresses, ","), Transport: s})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s.start = time.Now()
	var calls sync.WaitGroup
	for _, words := range s.calls {
		times, step, _ := strings.Cut(words[1], "/")
		first, last := parseRange(times)
		for at := first; at <= last; at += millis(cmp.Or(step, "1")) {
			calls.Go(func() { s.check(t, c, at, words) })
		}
	}
	calls.Wait()
}

// check makes the call of a line at its time.
func (s *scenario) check(t *testing.T, c *Client, at time.Duration, words []string) {
	<-time.After(at)
	if words[0] == "open" {
		if open := s.open.Load(); !inRange(time.Duration(open)*ms, words[2]) {
			t.Errorf("%s at %v: got %d", words, at, open)
		}
		return
	}
	var requests atomic.Int64
	ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), requestsKey{}, &requests), s.timeout)
	defer cancel()
	var err error
	if words[0] == "page" {
		_, err = c.Names(ctx, []string{adaID}, "name", "Customer", Query{})
	} else {
		_, err = c.Resolve(ctx, []cloakroom.Pseudonym{parse(t, adaID)}, nameQuery)
	}
	result := "names"
	if err != nil {
		result = "none"
	}
	took := time.Since(s.start) - at
	if result != words[2] || !inRange(took, words[3]) || !inRange(time.Duration(requests.Load())*ms, words[4]) {
		t.Errorf("%s at %v: got %s after %v and %d requests, %v", words, at, result, took, requests.Load(), err)
	}
}

// behaviour returns what a node does with a request that begins at now, and when.
func (s *scenario) behaviour(node int, now time.Duration) (kind string, at time.Duration) {
	for _, p := range s.phases {
		if p.from <= now || kind == "hangs" {
			var delay string
			kind, delay, _ = strings.Cut(p.nodes[node], ":")
			at = max(now, p.from) + millis(cmp.Or(delay, "0"))
		}
	}
	if kind == "hangs" || kind == "loses" {
		at += time.Hour
	}
	return kind, at
}

func (s *scenario) RoundTrip(req *http.Request) (*http.Response, error) {
	req.Body.Close()
	s.open.Add(1)
	defer s.open.Add(-1)
	req.Context().Value(requestsKey{}).(*atomic.Int64).Add(1)
	kind, at := s.behaviour(int(req.URL.Host[0]-'a'), time.Since(s.start))
	select {
	case <-time.After(at - time.Since(s.start)):
	case <-req.Context().Done():
	}
	err := req.Context().Err() // only the nodes' side can be frozen here, so the client's timers go on
	if now := time.Since(s.start); s.frozenFrom < now && now < s.frozenUntil {
		<-time.After(s.frozenUntil - now)
	}
	if err != nil {
		return nil, err
	}
	resp := &http.Response{Header: http.Header{}, ContentLength: -1}
	var body []byte
	switch kind {
	case "down":
		return nil, &net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}
	case "ok":
		resp.StatusCode = http.StatusOK
		body = fmt.Appendf(nil, `{"subjects":{%q:{"name":"Ada"}}}`, adaID)
	case "proxy":
		resp.StatusCode = http.StatusBadGateway
	default:
		resp.StatusCode = http.StatusServiceUnavailable
		resp.Header.Set("Content-Type", "application/problem+json")
		resp.Header.Set("Retry-After", "1")
		body, _ = json.Marshal(Problem{Type: "/problems/" + kind})
	}
	resp.Body = io.NopCloser(strings.NewReader(string(body)))
	return resp, nil
}

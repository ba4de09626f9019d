package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
)

const ms = time.Millisecond

// fakeNode is how one node behaves. The zero value answers immediately.
type fakeNode struct {
	delay  time.Duration
	status int
}

var vanished = fakeNode{delay: time.Hour}

// fakeCluster is a transport to the nodes a, b and c.
type fakeCluster struct {
	nodes [3]fakeNode
	mu    sync.Mutex
	asked string // one letter for each request
}

func (f *fakeCluster) RoundTrip(req *http.Request) (*http.Response, error) {
	var q struct {
		IDs     []string
		Partial bool
	}
	if req.Body != nil {
		json.NewDecoder(req.Body).Decode(&q)
		req.Body.Close()
	}
	f.mu.Lock()
	n := f.nodes[req.URL.Host[0]-'a']
	f.asked += req.URL.Host
	f.mu.Unlock()
	select {
	case <-time.After(n.delay):
	case <-req.Context().Done():
		return nil, req.Context().Err()
	}
	subjects, invalid := map[string]Fields{}, []InvalidID{}
	for i, id := range q.IDs {
		if _, err := cloakroom.ParsePseudonym([]byte(id)); err != nil {
			invalid = append(invalid, InvalidID{Position: i})
		} else {
			subjects[id] = Fields{"name": Text("Ada")}
		}
	}
	body, _ := json.Marshal(map[string]any{"id": adaID, "subjects": subjects, "invalid": invalid})
	return &http.Response{StatusCode: max(n.status, 200), Header: http.Header{"Retry-After": {"1"}},
		ContentLength: -1, Body: io.NopCloser(strings.NewReader(string(body)))}, nil
}

func (f *fakeCluster) set(nodes [3]fakeNode) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes = nodes
}

// requests returns which nodes were asked since its last call.
func (f *fakeCluster) requests() (asked string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	asked, f.asked = f.asked, ""
	return asked
}

func withCluster(t *testing.T, cfg Config, nodes [3]fakeNode, test func(*testing.T, *Client, *fakeCluster)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fakeCluster{nodes: nodes}
		cfg.Addr, cfg.Transport = "a,b,c", f
		c, err := New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		test(t, c, f)
	})
}

func resolveOf(n int) func(context.Context, *Client) error {
	return func(ctx context.Context, c *Client) error {
		ids := make([]cloakroom.Pseudonym, n)
		for i := range ids {
			ids[i] = cloakroom.Pseudonym{0: byte(i), 6: 0x40, 8: 0x80}
		}
		_, err := c.Resolve(ctx, ids, nameQuery)
		return err
	}
}

func eraseOne(ctx context.Context, c *Client) error {
	_, err := c.Erase(ctx, cloakroom.Pseudonym{})
	return err
}

func putOne(ctx context.Context, c *Client) error {
	_, err := c.Put(ctx, Subject{})
	return err
}

func TestFailoverSplitsACallsDeadlineAmongTheNodes(t *testing.T) {
	type nodes = [3]fakeNode
	const s = time.Second
	page, late, slow := resolveOf(200), context.DeadlineExceeded, fakeNode{delay: 900 * ms}
	for name, test := range map[string]struct {
		cfg      Config
		nodes    nodes
		call     func(context.Context, *Client) error
		deadline time.Duration
		err      error
		want     string // the nodes asked, the duration, and the node that the next call tries first
	}{
		"all well":             {Config{}, nodes{}, page, s, nil, "a 0s a"},
		"one vanished":         {Config{}, nodes{vanished}, page, s, nil, "ab 300ms b"},
		"two vanished":         {Config{}, nodes{vanished, vanished}, page, s, nil, "abc 600ms c"},
		"all vanished":         {Config{}, nodes{vanished, vanished, vanished}, eraseOne, 0, late, "abc 30s c"},
		"short deadline":       {Config{}, nodes{vanished}, page, 150 * ms, nil, "ab 50ms b"},
		"all slow":             {Config{}, nodes{slow, slow, slow}, page, s, nil, "abc 900ms a"},
		"slow, others busy":    {Config{}, nodes{slow, {status: 503}, {status: 503}}, page, s, nil, "abc 900ms a"},
		"slow, other limited":  {Config{}, nodes{slow, {status: 429}}, page, s, nil, "ab 900ms a"},
		"refused by the next":  {Config{}, nodes{vanished, {status: 403}}, page, s, cloakroom.ErrDenied, "ab 300ms b"},
		"sealed":               {Config{}, nodes{{status: 503}}, page, s, nil, "ab 0s b"},
		"all sealed":           {Config{}, nodes{{status: 503}, {status: 503}, {status: 503}}, page, s, cloakroom.ErrUnavailable, "abc 1s a"},
		"proxy without a node": {Config{}, nodes{{status: 502}}, page, s, nil, "ab 0s b"},
		"more than a page":     {Config{}, nodes{vanished}, resolveOf(201), 0, nil, "ab 10s b"},
		"own timeout":          {Config{Timeout: 2 * s}, nodes{vanished}, page, 0, nil, "ab 2s b"},
		"timeout and total":    {Config{Timeout: 6 * s, Total: 6 * s}, nodes{vanished}, page, 0, nil, "ab 2s b"},
		"no retries":           {Config{Retries: -1}, nodes{vanished}, page, s, late, "a 1s b"},
		"slow erasure":         {Config{}, nodes{{delay: 3 * s}}, eraseOne, 0, nil, "a 3s a"},
		"erasure":              {Config{}, nodes{vanished, {delay: 3 * s}}, eraseOne, 0, nil, "ab 13s b"},
		"slow put":             {Config{}, nodes{slow}, putOne, s, nil, "a 900ms a"},
		"put is sent once":     {Config{}, nodes{vanished}, putOne, s, late, "a 1s b"},
	} {
		withCluster(t, test.cfg, test.nodes, func(t *testing.T, c *Client, f *fakeCluster) {
			ctx, begun := t.Context(), time.Now()
			if test.deadline > 0 {
				var cancel func()
				ctx, cancel = context.WithTimeout(ctx, test.deadline)
				defer cancel()
			}
			err := test.call(ctx, c)
			got := fmt.Sprintf("%s %v %s", f.requests(), time.Since(begun), c.current.Load().base.Host)
			if got != test.want || !errors.Is(err, test.err) {
				t.Errorf("%s: got %s, %v; want %s, %v", name, got, err, test.want, test.err)
			}
		})
	}
}

func TestASlowClusterGetsNoExtraLoadForLong(t *testing.T) {
	slow := fakeNode{delay: time.Second}
	withCluster(t, Config{}, [3]fakeNode{slow, slow, slow}, func(t *testing.T, c *Client, f *fakeCluster) {
		for i := range 10 {
			err := resolveOf(1)(t.Context(), c)
			if asked := f.requests(); err != nil || i > 5 && asked != "a" {
				t.Errorf("page %d: asked %s, %v", i, asked, err)
			}
		}
	})
}

func TestUnevenlySlowNodesGetFewSecondAttempts(t *testing.T) {
	withCluster(t, Config{}, [3]fakeNode{}, func(t *testing.T, c *Client, f *fakeCluster) {
		const pages = 400
		random := rand.New(rand.NewPCG(1, 1))
		for range pages {
			var nodes [3]fakeNode
			for i := range nodes {
				nodes[i].delay = time.Duration(50+random.IntN(1150)) * ms
			}
			f.set(nodes)
			if err := resolveOf(1)(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		if each := float64(len(f.requests())) / pages; each > 1.1 {
			t.Errorf("got %.2f requests for a page, want at most 1.1", each)
		}
	})
}

func TestTheStreamLeavesAVanishedNode(t *testing.T) {
	withCluster(t, Config{}, [3]fakeNode{vanished, {status: 403}}, func(t *testing.T, c *Client, _ *fakeCluster) {
		ctx, cancel := context.WithTimeout(t.Context(), defaultSilence+time.Second)
		defer cancel()
		if err := c.Events(ctx, Watch{}, nil); !errors.Is(err, cloakroom.ErrDenied) {
			t.Errorf("got %v, want the second node's answer", err)
		}
	})
}

func TestAPutMovesOnOnlyIfItGotNoConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dialed := make(chan string, 9)
		transport := &http.Transport{DialContext: func(_ context.Context, _, addr string) (net.Conn, error) {
			if dialed <- addr; addr == "localhost:1" {
				<-t.Context().Done()
				return nil, io.EOF
			}
			near, far := net.Pipe()
			go io.Copy(io.Discard, far) // never answers
			return near, nil
		}}
		c, err := New(Config{Addr: "localhost:1,localhost:2,localhost:3", Transport: transport})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		for _, want := range []int{2, 3} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if err := putOne(ctx, c); !errors.Is(err, context.DeadlineExceeded) || len(dialed) != want {
				t.Errorf("got %v after %d dials, want %d", err, len(dialed), want)
			}
			cancel()
		}
	})
}

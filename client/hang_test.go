package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// givesUp reads a name, and reports whether the client gave a label without asking.
func givesUp(ctx context.Context, c *Client) bool {
	names, err := c.Names(ctx, []string{adaID}, "name", "Customer", Query{})
	return errors.Is(err, errHang) && names[0] == Label("Customer", adaID)
}

func TestNodesThatHangCostOneSlowPage(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for real timeouts")
	}
	t.Parallel()
	var awake atomic.Bool
	var resolves atomic.Int32
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		if r.URL.Path == "/v1/resolve" {
			resolves.Add(1)
		}
		if !awake.Load() {
			<-r.Context().Done()
		}
		fmt.Fprint(w, `{"subjects":{},"values":[{"name":"Ada"}],"missing":[],"invalid":[]}`)
	}))
	defer node.Close()
	c, err := New(Config{Addr: node.URL, Total: 2600 * ms})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if first, second := givesUp(t.Context(), c), givesUp(t.Context(), c); first || !second || resolves.Load() != 1 {
		t.Fatalf("gave up: %t and %t, after %d resolves", first, second, resolves.Load())
	}
	_, unminted := c.MintRead(t.Context(), []string{adaID}, MintOptions{Origin: "https://shop.example"})
	if _, err := c.ResolveText(t.Context(), []string{adaID}, Query{Fields: []string{"name"}}); !errors.Is(unminted, errHang) || !errors.Is(err, errHang) {
		t.Errorf("the other calls with labels got %v and %v", unminted, err)
	}
	awake.Store(true)
	for tick, end := time.Tick(10*ms), time.Now().Add(time.Minute); givesUp(t.Context(), c); {
		if (<-tick).After(end) {
			t.Fatal("no probe has noticed the node")
		}
	}
}

func TestWhenNamesGivesUp(t *testing.T) {
	hung := [3]fakeNode{vanished, vanished, vanished}
	for name, test := range map[string]struct {
		nodes    [3]fakeNode
		deadline time.Duration
		want     bool
	}{
		"all hang":            {hung, time.Hour, true},
		"a long deadline":     {hung, 6 * time.Second, true},
		"a short deadline":    {hung, 2 * time.Second, true},
		"slow, but it lives":  {[3]fakeNode{vanished, vanished, {delay: time.Hour, ready: true}}, 6 * time.Second, false},
		"its probes are slow": {[3]fakeNode{vanished, vanished, {delay: 4 * time.Second}}, 3 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, err := New(Config{Addr: "https://a,https://b,https://c", Transport: &fakeCluster{nodes: test.nodes}})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			ctx, cancel := context.WithTimeout(t.Context(), test.deadline)
			defer cancel()
			givesUp(ctx, c)
			<-time.After(5 * time.Minute)
			if got := givesUp(t.Context(), c); got != test.want {
				t.Errorf("%s: gave up: %t", name, got)
			}
			if _, err := c.Resolve(t.Context(), parseIDs([]string{adaID}).distinct, nameQuery); errors.Is(err, errHang) {
				t.Errorf("%s: Resolve gave up", name)
			}
		})
	}
}

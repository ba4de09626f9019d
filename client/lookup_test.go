package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom"
)

// namedCluster has TLS servers on loopback. Its DNS name resolves to fake addresses: words that describe each server's behaviour.
type namedCluster struct {
	t       *testing.T
	servers map[string]*httptest.Server
	answer  atomic.Value // the addresses, separated by spaces; "" fails, and "hang" never answers
}

func newNamedCluster(t *testing.T) *namedCluster {
	n := &namedCluster{t: t, servers: map[string]*httptest.Server{}}
	for _, kind := range strings.Fields("a b c sealed hangs no-tls") {
		s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Host != "example.com:8200" || r.TLS.ServerName != "example.com" {
				t.Errorf("got the host %q and the server name %q", r.Host, r.TLS.ServerName)
			}
			if kind == "sealed" {
				w.Header().Set("Retry-After", "1")
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprintf(w, `{"id":%q,"subjects":{},"missing":["00000000-0000-4000-8000-000000000000"]}`, adaID)
		}))
		s.Config.ErrorLog = log.New(io.Discard, "", 0)
		if kind == "no-tls" {
			s.Start()
		} else if kind != "hangs" {
			s.StartTLS()
		}
		t.Cleanup(s.Close)
		n.servers[kind] = s
	}
	return n
}

func (n *namedCluster) connect(cfg Config) *Client {
	cfg.Addr = "example.com:8200" // the name in the certificate of httptest
	cfg.Sleep = func(ctx context.Context, _ time.Duration) error { return ctx.Err() }
	cfg.LookupHost = func(ctx context.Context, _ string) ([]string, error) {
		if n.answer.Load() == "hang" {
			<-ctx.Done()
		}
		return strings.Fields(n.answer.Load().(string)), ctx.Err()
	}
	c, err := New(cfg)
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(c.Close)
	c.transport.Proxy = http.ProxyURL(nil)
	c.transport.TLSClientConfig.RootCAs = n.servers["a"].Client().Transport.(*http.Transport).TLSClientConfig.RootCAs
	c.transport.DialContext = func(_ context.Context, _, addr string) (net.Conn, error) {
		kind, _, _ := net.SplitHostPort(addr)
		if n.servers[kind] == nil {
			return nil, &net.OpError{Op: "dial", Err: errors.New("refused by " + kind)}
		}
		return net.Dial("tcp", n.servers[kind].Listener.Addr().String())
	}
	return c
}

// callAfter makes a call as if that much time had passed since the last refresh. It returns the address that the next call tries
// first.
func callAfter(t *testing.T, c *Client, passed time.Duration) string {
	t.Helper()
	c.refreshed.Store(new(time.Now().Add(-passed)))
	if err := putOne(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	done, _ := c.rebalancing.start(func(context.Context) {})
	<-done
	return c.current.Load().ip
}

func TestACallPassesOverTheBadAddressesOfAName(t *testing.T) {
	t.Parallel()
	n := newNamedCluster(t)
	n.answer.Store("hangs refuses no-tls sealed a")
	for _, call := range []func(context.Context, *Client) error{resolveOf(1), putOne} {
		c := n.connect(Config{KeepOrder: true, Timeout: time.Hour, Retries: 1})
		c.transport.TLSHandshakeTimeout = 0
		if err := call(t.Context(), c); err != nil || c.current.Load().ip != "a" {
			t.Errorf("got %v at %q", err, c.current.Load().ip)
		}
	}
	for answer, want := range map[string]error{"refuses no-tls a": nil, "sealed a": cloakroom.ErrUnavailable} {
		n.answer.Store(answer)
		if err := putOne(t.Context(), n.connect(Config{KeepOrder: true, Retries: -1})); !errors.Is(err, want) {
			t.Errorf("%s, without retries: got %v, want %v", answer, err, want)
		}
	}
}

func TestACallLooksTheNameUpWhenAllAddressesFail(t *testing.T) {
	n := newNamedCluster(t)
	for _, before := range []string{"", "refuses", "sealed refuses"} {
		for _, call := range []func(context.Context, *Client) error{resolveOf(1), putOne} {
			n.answer.Store(before)
			c := n.connect(Config{KeepOrder: true})
			if err := call(t.Context(), c); err == nil || errors.Is(err, cloakroom.ErrUnavailable) != strings.Contains(before, "sealed") {
				t.Errorf("at %q: got %v", before, err)
			}
			n.answer.Store("a")
			if err := call(t.Context(), c); err != nil {
				t.Errorf("after %q: %v", before, err)
			}
		}
	}
}

func TestTheLastAnswerServesWhileLookupsFail(t *testing.T) {
	t.Parallel()
	n := newNamedCluster(t)
	c := n.connect(Config{})
	for _, answer := range []string{"a", "", "hang"} {
		n.answer.Store(answer)
		if at := callAfter(t, c, staleAfter); at != "a" {
			t.Errorf("after %q: the client is at %q", answer, at)
		}
	}
}

func TestClientsSpreadAndMoveOnlyToANewReadyNode(t *testing.T) {
	n, moves := newNamedCluster(t), map[string]bool{}
	for i := 0; i < 20 || len(moves) < 4 && i < 500; i++ {
		n.answer.Store("a b")
		c := n.connect(Config{})
		before := callAfter(t, c, staleAfter)
		n.answer.Store("sealed c b a refuses")
		moves[before+callAfter(t, c, refreshEvery)] = true
		c.Close()
	}
	if got, want := fmt.Sprint(moves), "map[aa:true ac:true bb:true bc:true]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestAClientMovesToItsPreferredAddressUnlessKeepOrderIsSet(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"id":%q}`, adaID) }))
	defer s.Close()
	for _, keep := range []bool{false, true} {
		c, err := New(Config{Addr: s.URL + "," + s.URL, KeepOrder: keep})
		if err != nil {
			t.Fatal(err)
		}
		c.nodes[1].rank = -1
		callAfter(t, c, refreshEvery)
		if stayed := c.current.Load() == &c.nodes[0]; stayed != keep {
			t.Errorf("KeepOrder is %v, and stayed is %v", keep, stayed)
		}
		c.Close()
	}
}

func TestAProxyGetsTheName(t *testing.T) {
	n := newNamedCluster(t)
	n.answer.Store("a b")
	c := n.connect(Config{})
	c.transport.Proxy = http.ProxyURL(&url.URL{Scheme: "http", Host: "proxy:1"})
	if err := putOne(t.Context(), c); !strings.Contains(fmt.Sprint(err), "refused by proxy") {
		t.Errorf("got %v", err)
	}
}

package api

import (
	"bufio"
	"io"
	"net"
	"strings"
	"testing"

	"cloakroom/node/internal/access"
)

// tokenAsName takes each token for the name of a principal.
type tokenAsName struct{ Callers }

func (tokenAsName) Authenticate(token []byte, _ string) (*access.Caller, error) {
	return fakeCaller(string(token)), nil
}

func withConnections(limit int) func(*Config) {
	return func(cfg *Config) {
		cfg.Callers = tokenAsName{cfg.Callers}
		cfg.Limits.Connections = limit
	}
}

// useAs makes a call on c, and returns c when the server waits for its next request.
func (f *testServer) useAs(principal string, c net.Conn) net.Conn {
	f.t.Helper()
	io.WriteString(c, request("GET", sub, "", "Authorization: Bearer "+principal))
	if a := readTestResponse(f.t, bufio.NewReader(c), "GET"); a.status != 200 {
		f.t.Fatalf("%s: got %d, want 200", principal, a.status)
	}
	served := f.serverEnd(c)
	waitFor(f.t, "the connection to be idle", func() bool { return served.closeAfter.Load() == longAgo })
	return c
}

func (f *testServer) serverEnd(client net.Conn) (found *conn) {
	f.t.Helper()
	waitFor(f.t, "the connection to be accepted", func() bool {
		f.server.mu.Lock()
		defer f.server.mu.Unlock()
		for c := range f.server.conns {
			if c.RemoteAddr().String() == client.LocalAddr().String() {
				found = c
			}
		}
		return found != nil
	})
	return found
}

// backdate makes the connections idle for another second.
func (f *testServer) backdate(clients ...net.Conn) {
	for _, c := range clients {
		f.serverEnd(c).idleSince.Add(-int64(evictAfter))
	}
}

// A job that closed none of its connections used to lock out every other principal.
func TestIdleConnectionsOfOnePrincipalMakeWay(t *testing.T) {
	for _, start := range []func(testing.TB, *fakeService, ...func(*Config)) *testServer{startServer, startTLS} {
		f := start(t, new(fakeService), withConnections(5))
		shop := f.useAs("shop", f.dial())
		var job []net.Conn
		for range 4 {
			job = append(job, f.useAs("job", f.dial()))
		}
		f.backdate(shop)
		f.backdate(job...)

		first := f.dial()
		second := f.dial()
		f.useAs("shop", second) // must not replace the first, which has sent no token yet
		f.useAs("shop", first)
		f.useAs("shop", shop)
		f.useAs("job", job[2])
		f.useAs("job", job[3])
		if stats := f.server.Stats(); stats.Evicted != 2 || stats.Refused != 0 || stats.Connections != 5 {
			t.Errorf("got %+v, want two connections evicted and none refused", stats)
		}
	}
}

func TestConnectionsInUseDoNotMakeWay(t *testing.T) {
	f := startServer(t, streamingService(), withConnections(4))
	shop := f.useAs("shop", f.dial())
	_, _, stream := f.openStream("Authorization: Bearer job")
	begun := f.useAs("job", f.dial())
	io.WriteString(begun, "GET /v1/sub")
	waitFor(t, "the request to begin", func() bool { return f.serverEnd(begun).closeAfter.Load() < 0 })
	recent := f.useAs("job", f.dial())
	f.backdate(shop, stream, begun, recent)
	f.useAs("job", recent)

	served := f.serverEnd(recent)
	replied := served.socket.at(served.idleSince.Load())
	f.server.mu.Lock()
	defer f.server.mu.Unlock()
	if replied.Before(served.socket.base) {
		t.Error("a reply did not end the idle time")
	}
	if f.server.evictable(replied.Add(evictAfter-1)) != nil {
		t.Error("a connection makes way, although the job uses all of its own")
	}
	if f.server.evictable(replied.Add(evictAfter)) != served {
		t.Error("the job's idle connection does not make way after a second")
	}
}

func TestAConnectionWithoutATokenMakesWayFirst(t *testing.T) {
	f := startServer(t, new(fakeService), withConnections(3))
	silent := f.dial()
	f.backdate(silent, f.useAs("job", f.dial()), f.useAs("job", f.dial()))
	f.useAs("shop", f.dial())
	if !closedSilently(silent) {
		t.Error("the connection without a token is still open")
	}
}

func TestOpenFilesLimitTheConnections(t *testing.T) {
	f := startServer(t, streamingService(), func(cfg *Config) { cfg.Files = func() int { return 1 } })
	f.openStream()
	for range 2 {
		if a := readTestResponse(t, bufio.NewReader(f.dial()), "GET"); a.status != 503 {
			t.Errorf("got %d, want 503", a.status)
		}
	}
	refused := f.server.Stats().Refused
	if warnings := strings.Count(f.log.String(), "ulimit -n"); refused != 2 || warnings != 1 {
		t.Errorf("got %d refusals and %d warnings, want 2 and 1", refused, warnings)
	}
}

func TestCountingAConnectionAllocatesNothing(t *testing.T) {
	c := &conn{server: startServer(t, new(fakeService)).server}
	shop, job := fakeCaller("shop"), fakeCaller("job")
	allocations := testing.AllocsPerRun(100, func() {
		c.usedBy(shop)
		c.usedBy(job)
	})
	if allocations != 0 {
		t.Errorf("got %v allocations, want 0", allocations)
	}
}

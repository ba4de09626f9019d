package api

import (
	"bufio"
	"context"
	"io"
	"net"
	"strings"
	"testing"

	"cloakroom/node/internal/access"
)

// dialExpired returns a connection that has reached its age from the start.
func dialExpired(t *testing.T, direct, mayRebalance bool) (*testServer, net.Conn, *bufio.Reader) {
	f := startServer(t, &fakeService{}, func(c *Config) { c.MayRebalance = func(*access.Caller) bool { return mayRebalance } })
	f.server.mu.Lock() // the server takes it for each new connection
	f.server.direct = direct
	connContext := f.server.http.ConnContext
	f.server.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		baseConn(c).maxAge = 0
		return connContext(ctx, c)
	}
	f.server.mu.Unlock()
	c := f.dial()
	return f, c, bufio.NewReader(c)
}

func TestAnOldConnectionEndsWithAnAnswerOnlyIfItsCallerMayMove(t *testing.T) {
	for _, direct := range []bool{true, false} {
		for _, mayRebalance := range []bool{true, false} {
			_, c, answers := dialExpired(t, direct, mayRebalance)
			io.WriteString(c, request("GET", "/livez", ""))
			if readTestResponse(t, answers, "GET").close {
				t.Error("a request without a caller has ended the connection")
			}
			io.WriteString(c, request("POST", "/v1/resolve", okIDs))
			if a := readTestResponse(t, answers, "POST"); a.status != 200 || a.close != mayRebalance {
				t.Errorf("direct %v: got %d and close %v, want %v", direct, a.status, a.close, mayRebalance)
			}
		}
	}
}

func TestAConnectionWithPipelinedRequestsDoesNotEndForItsAge(t *testing.T) {
	for _, direct := range []bool{true, false} {
		_, c, answers := dialExpired(t, direct, true)
		io.WriteString(c, strings.Repeat(request("POST", "/v1/resolve", okIDs), 3))
		for i := range 3 {
			if a := readTestResponse(t, answers, "POST"); a.status != 200 || a.close {
				t.Fatalf("direct %v, answer %d: got %d and close %v", direct, i, a.status, a.close)
			}
		}
	}
}

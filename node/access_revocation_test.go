package node_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"cloakroom/node"
)

// holdBody sends the header of a request and waits until the node asks for the body.
// The function that it returns sends the body and returns the status.
func holdBody(t *testing.T, conn net.Conn, call, token, body string) func() int {
	t.Helper()
	t.Cleanup(func() { conn.Close() })
	framing := fmt.Sprint("Content-Length: ", len(body))
	if body == "" {
		framing, body = "Transfer-Encoding: chunked", "0\r\n\r\n"
	}
	fmt.Fprintf(conn, "%s HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer %s\r\nContent-Type: application/json\r\nExpect: 100-continue\r\n%s\r\n\r\n", call, token, framing)
	from := bufio.NewReader(conn)
	status := func() int {
		answer, err := http.ReadResponse(from, nil)
		if err != nil {
			t.Fatalf("%s: %v", call, err)
		}
		return answer.StatusCode
	}
	if got := status(); got != http.StatusContinue {
		t.Fatalf("%s: got %d, want 100", call, got)
	}
	return func() int {
		io.WriteString(conn, body)
		return status()
	}
}

func TestARequestGets401IfItsTokenIsRevokedBeforeItsBodyArrives(t *testing.T) {
	t.Parallel()
	h := mustStart(t, func(cfg *node.Config) {
		withOperators(cfg)
		all := cfg.Principals[0]
		cfg.Principals = append(cfg.Principals, node.Principal{Name: "slow", Token: []byte("token-slow"), Grant: all.Grant})
		cfg.Limits.Stall, cfg.Limits.Body, cfg.Limits.Request = time.Minute, time.Minute, time.Minute
	})
	id := h.deposit(ada).ID
	socket := h.operatorSocket()
	held := map[string]func() int{}
	for call, body := range map[string]string{
		"POST /v1/resolve":          `{"ids":["` + id + `"],"fields":["display_name"]}`,
		"POST /v1/subjects":         ada,
		"GET /v1/subjects/" + id:    "",
		"DELETE /v1/subjects/" + id: "",
		"POST /v1/sys/domains":      `{"name":"late"}`,
		"GET /v1/sys/domains":       "",
	} {
		kind, address := "tcp", strings.TrimPrefix(h.url, "http://")
		if strings.Contains(call, "/sys/") {
			kind, address = "unix", socket
		}
		conn := must[net.Conn](t)(net.Dial(kind, address))
		held[call] = holdBody(t, conn, call, "token-slow", body)
	}
	retryCommand(t, func() error { return h.node.Operators().Revoke(t.Context(), "access-1", "slow") })
	for call, finish := range held {
		if got := finish(); got != http.StatusUnauthorized {
			t.Errorf("%s: got %d after the revocation, want 401", call, got)
		}
	}
}

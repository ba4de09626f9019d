package operator_test

import (
	"io"
	"net"
	"strings"
	"testing"

	"cloakroom/node/operator"
)

// sendAll sends the requests, and after them one that ends the connection. It returns all answers.
func sendAll(t *testing.T, requests string) string {
	t.Helper()
	var addr string
	startServer(t, new(fakeNode), func(cfg *operator.Config) { cfg.TLS, addr = nil, cfg.Listener.Addr().String() })
	conn, err := net.Dial("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	requests += "GET /livez HTTP/1.1\nHost: x\nConnection: close\n\n"
	if _, err := io.WriteString(conn, strings.ReplaceAll(requests, "\n", "\r\n")); err != nil {
		t.Fatal(err)
	}
	answers, err := io.ReadAll(conn)
	if err != nil {
		t.Fatal(err)
	}
	return string(answers)
}

func TestARequestWithTwoLengthsEndsItsConnection(t *testing.T) {
	for request, want := range map[string]int{
		"GET /livez HTTP/1.1\nHost: x\nTransfer-Encoding: chunked\n\n0\n\n":                    2,
		"GET /livez HTTP/1.1\nHost: x\nTransfer-Encoding: chunked\nContent-Length: 4\n\n0\n\n": 1,
		"GET /livez HTTP/1.0\nConnection: keep-alive\nTransfer-Encoding: chunked\n\n":          1,
	} {
		if got := strings.Count(sendAll(t, request), "200 OK"); got != want {
			t.Errorf("%d answers, want %d, after\n%s", got, want, request)
		}
	}
}

func TestAnswersRepeatTheRequestID(t *testing.T) {
	for _, c := range []struct{ path, id, want string }{
		{"/livez", "a1", "\r\nCloakroom-Request-Id: a1\r\n"},
		{"/v1/sys/nodes", "a2", "\r\nCloakroom-Request-Id: a2\r\n"},
		{"/livez", "a 3", "visible ASCII"},
	} {
		got := sendAll(t, "GET "+c.path+" HTTP/1.1\nHost: x\nCloakroom-Request-Id: "+c.id+"\n\n")
		if !strings.Contains(got, c.want) || strings.Count(got, "Cloakroom-Request-Id") != 1 {
			t.Errorf("%s with the id %q: got\n%s", c.path, c.id, got)
		}
	}
}

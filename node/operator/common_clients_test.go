package operator_test

import (
	"bufio"
	"net"
	"net/http"
	"net/http/httputil"
	"strconv"
	"strings"
	"testing"

	"cloakroom/node/operator"
)

// TestRequestsOfCommonClientsAndProxiesGetStandardHTTPAnswers sends what common clients and proxies send. It writes each
// request to its end before it reads.
func TestRequestsOfCommonClientsAndProxiesGetStandardHTTPAnswers(t *testing.T) {
	const token, drain = "Authorization: Bearer operate\n", "POST /v1/sys/nodes/n2/drain"
	const json, chunked = token + "Content-Type: application/json\n", "Transfer-Encoding: chunked\n"
	huge := strings.Repeat(" ", 0x1800000)
	for _, c := range []struct {
		line, header, body string
		status             int
		want               string
	}{
		{"HEAD /livez?t=1", "", "", 200, "Content-Length: 14"},
		{"HEAD /v1/sys/nodes", token, "", 200, ""},
		{"GET //readyz?loud&verbose=1", "", "", 200, "shards"},
		{"GET /metrics?format=prometheus", token, "", 200, "cloakroom_up"},
		{"OPTIONS /", "", "", 200, "Allow: GET, HEAD, OPTIONS"},
		{"OPTIONS /", "", "", 503, "sealed"},
		{"OPTIONS /v1/sys/nodes/n2", "", "", 204, "Allow: DELETE, GET, HEAD, OPTIONS"},
		{"HEAD /v1/sys/nodes", "", "", 401, "Bearer realm=\"cloakroom\"\r"},
		{"GET /v1/sys/nodes", "Authorization: Bearer nobody\n", "", 401, `error="invalid_token"`},
		{"GET /v1/sys/nodes", "Authorization: Bearer resolve\n", "", 403, `error="insufficient_scope"`},
		{"GET /problems/no-node", "", "", 200, "status 404"},
		{"DELETE /v1/sys/nodes/n2", token + chunked, "0\r\n\r\n", 200, ""},
		{"DELETE /v1/sys/nodes/n2", token + chunked, "1\r\nx\r\n0\r\n\r\n", 400, "no body"},
		{drain, token + "Content-Type: Application/JSON; charset=utf8\nContent-Encoding: identity\n", "\ufeff{}", 200, ""},
		{drain, json + "If-None-Match: *\n", "{}", 400, "If-None-Match"},
		{drain, json, huge, 413, "too-large"},
		{drain, json + chunked, "1800000\r\n" + huge + "\r\n0\r\n\r\n", 413, "too-large"},
	} {
		if !strings.Contains(c.header, chunked) {
			c.header += "Content-Length: " + strconv.Itoa(len(c.body)) + "\n"
		}
		// Copy the body before dialing, because the time for the header runs from then on.
		request := append([]byte(strings.ReplaceAll(c.line+" HTTP/1.1\nHost: x\n"+c.header+"\n", "\n", "\r\n")), c.body...)
		var addr string
		startServer(t, &fakeNode{sealed: c.status == 503}, func(cfg *operator.Config) { cfg.TLS, addr = nil, cfg.Listener.Addr().String() })
		conn, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if _, err := conn.Write(request); err != nil {
			t.Fatalf("%s: %v", c.line, err)
		}
		resp, err := http.ReadResponse(bufio.NewReader(conn), &http.Request{Method: strings.Fields(c.line)[0]})
		if err != nil {
			t.Fatalf("%s: %v", c.line, err)
		}
		if got, err := httputil.DumpResponse(resp, true); resp.StatusCode != c.status || !strings.Contains(string(got), c.want) {
			t.Errorf("%s: got %s, %v; want %d with %s", c.line, got, err, c.status, c.want)
		}
	}
}

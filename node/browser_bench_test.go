package node_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"testing"
	"time"

	"cloakroom/node"
)

// BenchmarkPageOf100 sends one page of 100 people in four ways, in turns, and reports each
// median as a ratio to that of a plain resolve. With -cpu 1, the times are processor time.
func BenchmarkPageOf100(b *testing.B) {
	n := startBenchNode(b)
	var cfg node.Config
	withReception(20_000)(&cfg)
	grant := &cfg.Principals[0].Grant
	grant.Actions = append(grant.Actions, "delegate")
	if err := n.Declare(b.Context(), nil, cfg.Principals); err != nil {
		b.Fatal(err)
	}
	api := dialBench(b, n.Serve)
	browser := dialBench(b, func(l net.Listener) error { return n.ServeBrowsers(l, node.Browser{}) })
	ids := make([]string, 100)
	for i := range ids {
		ids[i] = n.upsert(b, i, "default").String()
	}
	const service = "Authorization: Bearer token-reception"
	page, mint := resolveBody(`"display_name"`, ids...), mintBody(toRead(ids...))
	var took [4][]time.Duration
	for b.Loop() {
		var g browserGrant
		_, took[0] = api("/v1/resolve", service, page, took[0])
		_, took[1] = api("/v1/resolve", service+"\r\nCloakroom-Actor: staff-4711", page, took[1])
		g.Grant, took[2] = api("/v1/browser-grants", service, mint, took[2])
		g.Grant = g.Grant[len(`{"grant":"`) : len(g.Grant)-len(`","expires":"2006-01-02T15:04:05Z"}`)]
		_, took[3] = browser("/v1/resolve", "Origin: "+shopOrigin+"\r\nAuthorization: Bearer "+g.Grant, page, took[3])
	}
	median := func(i int) float64 { return float64(slices.Sorted(slices.Values(took[i]))[len(took[i])/2]) }
	b.ReportMetric(median(0), "ns/resolve")
	for i, unit := range []string{"with-actor", "minting", "under-grant"} {
		b.ReportMetric(median(i+1)/median(0), unit)
	}
}

// dialBench returns a function that posts on one connection, and appends the time to took.
func dialBench(b *testing.B, serve func(net.Listener) error) func(path, headers, body string, took []time.Duration) (string, []time.Duration) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err == nil {
		err = serve(listener)
	}
	if err != nil {
		b.Fatal(err)
	}
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { conn.Close() })
	in := bufio.NewReaderSize(conn, 64<<10)
	return func(path, headers, body string, took []time.Duration) (string, []time.Duration) {
		request := fmt.Appendf(nil, "POST %s HTTP/1.1\r\nHost: h\r\n%s\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", path, headers, len(body), body)
		begun := time.Now()
		_, _ = conn.Write(request) // the answer shows an error
		_, _ = in.Peek(1)
		took = append(took, time.Since(begun))
		response, err := http.ReadResponse(in, nil)
		if err != nil {
			b.Fatal(err)
		}
		answer, err := io.ReadAll(response.Body)
		if err != nil || response.StatusCode != http.StatusOK {
			b.Fatalf("%s %v", answer, err)
		}
		return string(answer), took
	}
}

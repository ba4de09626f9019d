package node_test

import (
	"bufio"
	"bytes"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"sync"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/internal/people"
	"cloakroom/node"
	"cloakroom/node/api"
)

// BenchmarkPagesWithTLS serves pages of 100 among 400,000 people on 32 connections, with TLS, narrow rights, a budget and
// an audit file. Half of the connections ask for the ordered answer. `make profile` takes the profile for releases from it.
func BenchmarkPagesWithTLS(b *testing.B) {
	const stored, connections, pagesEach = 400_000, 32, 100
	lender := httptest.NewTLSServer(nil) // of a certificate
	lender.Close()
	n := startBenchNode(b, withReception(500_000), func(cfg *node.Config) {
		cfg.TLS, cfg.AuditFile = &tls.Config{Certificates: lender.TLS.Certificates}, filepath.Join(b.TempDir(), "audit.log")
		g := &cfg.Principals[1].Grant
		g.Actions, g.Purposes = []directory.Action{directory.Resolve}, []string{"display"}
	})
	ids := n.depositPeople(b, stored)
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err == nil {
		err = n.Serve(listener)
	}
	if err != nil {
		b.Fatal(err)
	}
	var callers []func()
	for i := range connections {
		conn, err := tls.Dial("tcp", listener.Addr().String(), lender.Client().Transport.(*http.Transport).TLSClientConfig)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { conn.Close() })
		in, prefer := bufio.NewReaderSize(conn, 16<<10), []string{"", "Prefer: ordered\r\n"}[i%2]
		callers = append(callers, func() {
			// The buffers are reused, because the caller's garbage would show as the node's collections.
			body, request, answer := make([]byte, 0, 8<<10), make([]byte, 0, 8<<10), bytes.NewBuffer(make([]byte, 0, 16<<10))
			for range pagesEach {
				body = append(body[:0], `{"ids":[`...)
				for range 100 {
					body = append(append(append(body, '"'), ids[rand.N(stored)]...), `",`...)
				}
				body = append(body[:len(body)-1], `],"fields":["display_name"]}`...)
				request = fmt.Appendf(request[:0], "POST /v1/resolve HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer token-reception\r\n"+
					"Cloakroom-Purpose: display\r\n%sContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", prefer, len(body), body)
				_, _ = conn.Write(request) // the answer shows an error
				response, err := http.ReadResponse(in, nil)
				if answer.Reset(); err == nil {
					_, err = io.Copy(answer, response.Body)
					response.Body.Close()
				}
				if err != nil || bytes.Count(answer.Bytes(), []byte(`"display_name"`)) < 90 { // a person may be drawn twice
					b.Errorf("%.200s %v", answer, err)
					return
				}
			}
		})
	}
	for b.Loop() {
		var all sync.WaitGroup
		for _, call := range callers {
			all.Go(call)
		}
		if all.Wait(); b.Failed() {
			return
		}
	}
	b.ReportMetric(float64(b.N*connections*pagesEach)/b.Elapsed().Seconds(), "pages/s")
}

// depositPeople stores that many made-up names, and returns their pseudonyms.
func (n *benchNode) depositPeople(b *testing.B, count int) (ids []string) {
	population, err := people.New(people.Config{Seed: 1})
	if err != nil {
		b.Fatal(err)
	}
	for len(ids) < count {
		items, results := make([]api.Deposit, 1000), make([]api.Deposited, 1000)
		for i := range items {
			items[i] = *depositOf("")
			items[i].Fields[0].Value = population.AppendName(nil, uint64(len(ids)+i))
		}
		if err := n.APIService().DepositBatch(b.Context(), &api.Request{Caller: n.caller}, items, results); err != nil {
			b.Fatal(err)
		}
		for _, done := range results {
			ids = append(ids, done.ID.String())
		}
	}
	return ids
}

package node_test

import (
	"bufio"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/wait"
	"cloakroom/node"
)

func TestABusyConnectionEndsUnlessTheNodeKeepsConnections(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 2, shards: 1, config: func(cfg *node.Config) { cfg.KeepConnections = cfg.Name == "n2" }})
		page := rawRequest("POST", "/v1/resolve", resolveBody(`"display_name"`, s.deposit(withName("Ada")).ID), 0)
		page = strings.Replace(page, "Connection: close\r\n", "", 1)
		conns := map[*testNode]io.ReadWriter{}
		for _, h := range s.list() {
			c := dial(t, strings.TrimPrefix(h.url, "http://"))
			defer c.Close()
			conns[h] = c
		}
		for _, old := range []bool{false, true} {
			if old {
				s.must(wait.For(t.Context(), 61*time.Second))
			}
			for h, c := range conns {
				must[int](t)(io.WriteString(c, page))
				answer := must[*http.Response](t)(http.ReadResponse(bufio.NewReader(c), nil))
				s.must(answer.Body.Close())
				if want := old && !h.cfg.KeepConnections; answer.StatusCode != http.StatusOK || answer.Close != want {
					t.Errorf("%s: got %d and close %v, want 200 and %v", h.cfg.Name, answer.StatusCode, answer.Close, want)
				}
			}
		}
	})
}

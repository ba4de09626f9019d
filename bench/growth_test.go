//go:build linux

package bench

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/bench/internal/load"
	"cloakroom/internal/test/server"
)

// TestGrowthSmoke grows a real cluster by one node, and the peer's if there is a peer.
func TestGrowthSmoke(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it grows a cluster of real nodes")
	}
	cfg := smallConfig(t)
	cfg.Only = []string{"growth"}
	cfg.People = 4000
	cfg.Queries = 4
	report, err := Run(t.Context(), cfg)
	server.Must(t, err)
	part := report.part("growth")
	for _, column := range []GrowthColumn{{Nodes: 3}, {Nodes: 4}, {Nodes: 4, ReadReplicas: true}} {
		for _, table := range []string{capacityTable, processorTable} {
			if cell := part.growthCell(table, pageRow, column); cell == nil || cell.Value.Min <= 0 {
				t.Errorf("%s of a page on %s: got %+v", table, column, cell)
			}
		}
	}
	for _, cell := range part.Growth {
		if strings.HasSuffix(cell.Row, "wrong") && cell.Value.Max > 0 {
			t.Errorf("wrong answers: %+v", cell)
		}
	}
	rows := []string{"| a login that finds its person |", "| a login that finds nobody |", "| a page of new people", "| a deposit |", "| an erasure |", "| MiB on disk"}
	if cfg.Peer != "" {
		rows = append(rows, "Cluster: a page of 100 |", "Cluster: one `GET` |")
	}
	mustContain(t, filepath.Join(cfg.Out, "bench.md"), rows...)
}

func TestRefusedAndWrongAnswersAreCounted(t *testing.T) {
	answers := []struct {
		status int
		body   string
	}{
		{http.StatusOK, `{"ids":["a"],"complete":true}`},
		{http.StatusTooManyRequests, `{}`},
		{http.StatusServiceUnavailable, `{}`},
		{http.StatusOK, `{"ids":[],"complete":false}`},
		{http.StatusOK, `{"ids":[],"complete":true}`},
		{http.StatusOK, `{"ids":["a","b"],"complete":true}`},
	}
	mux := http.NewServeMux()
	for n, answer := range answers {
		mux.HandleFunc(fmt.Sprint("/", n), func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(answer.status)
			fmt.Fprint(w, answer.body)
		})
	}
	s := httptest.NewServer(mux)
	defer s.Close()
	r := testRun(t)
	r.Connections = 2
	c := &cluster{run: r}
	for range 4 { // which does not divide the requests
		c.nodes = append(c.nodes, &node{api: s.Listener.Addr().String()})
	}
	logins := requests{
		count: len(answers),
		build: func(dst []byte, n int) []byte { return fmt.Appendf(dst, "GET /%d HTTP/1.1\r\nHost: x\r\n\r\n", n) },
		check: func(_ int, reply []byte) error { return checkLogin(reply, "a") },
	}
	var got tally
	server.Must(t, c.spread(t.Context(), logins, &got))
	if got.right != 1 || got.refused != 3 || got.wrong != 2 {
		t.Errorf("got %d right, %d refused and %d wrong, want 1, 3 and 2", got.right, got.refused, got.wrong)
	}
}

func TestARunWithoutARightAnswerGetsNoFigure(t *testing.T) {
	r := testRun(t)
	r.Repeats = 1
	m := &meter{run: r, server: ours}
	err := m.measure(pageRow, func(int) error {
		m.answers.count(load.ErrBusy)
		return nil
	})
	if !errors.Is(err, load.ErrBusy) || len(r.part.Growth) > 0 {
		t.Errorf("got %v and %+v", err, r.part.Growth)
	}
}

func TestCapacityComparesEachServerWithItsSmallestCluster(t *testing.T) {
	r := testRun(t)
	r.Nodes = []int{3, 6, 12}
	for _, cost := range []struct {
		server string
		column GrowthColumn
		micros float64
	}{
		{ours, GrowthColumn{Nodes: 3}, 300},
		{ours, GrowthColumn{Nodes: 6}, 600},
		{ours, GrowthColumn{Nodes: 6, ReadReplicas: true}, 300},
		{ours, GrowthColumn{Nodes: 12}, 800},
		{"peer", GrowthColumn{Nodes: 3}, 100},
		{"peer", GrowthColumn{Nodes: 12}, 160},
	} {
		m := &meter{run: r, server: cost.server, column: cost.column}
		m.add(processorTable, pageRow, cost.micros)
		m.add(capacityTable, pageRow, m.capacity(pageRow))
	}
	const want = `
| capacity beside 3 nodes; higher is better | 3 nodes | 6 nodes | 12 nodes | 6, with read replicas |
|---|--:|--:|--:|--:|
| a page of 100 | 1.0 | 1.0 | 1.5 | 2.0 |
| peer: a page of 100 | 1.0 | – | 2.5 | – |
`
	var b bytes.Buffer
	r.part.growthTables(&b)
	if !strings.HasPrefix(b.String(), want) {
		t.Errorf("got %s, want it to begin with %s", &b, want)
	}
}

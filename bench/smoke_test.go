//go:build linux

package bench

import (
	"bytes"
	"encoding/json"
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/hosts"
)

// tiny returns a configuration small enough for a test.
func tiny(t *testing.T) Config {
	cfg := Quick()
	cfg.Cloakroom, cfg.Peer, cfg.Out, cfg.Log, cfg.unlocked = hosts.Build(t, ""), FindPeer(), t.TempDir(), t.Output(), true
	cfg.People, cfg.FewerPeople, cfg.MemoryFrom, cfg.PlanIDs, cfg.ImportRows = 1000, 1000, 500, 400, 500
	cfg.Connections, cfg.Missed, cfg.SingleWrites, cfg.Alone = 4, 100, 5, []int{2000}
	cfg.Observe, cfg.Tail = 50*time.Millisecond, 50*time.Millisecond
	cfg.Sizes, cfg.Shards, cfg.Nodes, cfg.Fields, cfg.DepositSizes = []int{500}, []int{1}, []int{2}, []int{2}, []int{1, 100}
	cfg.fewShards, cfg.Round = 2, 20*time.Millisecond
	return cfg
}

// TestSmoke runs every scenario of a default run with real nodes, and with a peer if there is one.
func TestSmoke(t *testing.T) {
	needsLock(t) // the nodes without HTTP do
	cfg := tiny(t)
	report, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range report {
		checkFigures(t, p)
	}
	for _, c := range report.claims() {
		want := 2
		if cfg.Peer == "" || strings.HasPrefix(c.name, "import") {
			want = 1
		}
		if len(c.figures) != want {
			t.Errorf("the headline has %+v", c)
		}
	}
	for _, p := range report.part("http").Protections {
		if p.On == (p.Name == "guarded memory") {
			t.Errorf("a node that locks nothing shows %+v", p)
		}
	}
	checkClusters(t, report)
	if s := report.part("search").Search; min(s.Contains[0].Median, s.Miss[0].Median, s.Equals[0].Median, s.ArrangeNew.Median) <= 0 || s.Name[0].Bytes <= 0 {
		t.Errorf("search %+v", s)
	}
	var saved Report
	if err := json.Unmarshal(holds(t, filepath.Join(cfg.Out, "bench.json")), &saved); err != nil || !bytes.Equal(saved.Markdown(), report.Markdown()) {
		t.Errorf("bench.json holds another report: %v", err)
	}
	holds(t, filepath.Join(cfg.Out, "bench.md"), "| leases | on |", noPostgres, "| one node with 2,000 people is ready after the last share |")
	manual := filepath.Join(t.TempDir(), "README.md")
	if err := errors.Join(writeFile(manual, holds(t, "README.md", "bench:headline")), Publish(cfg.Out, manual)); err != nil {
		t.Error(err)
	}
}

func checkFigures(t *testing.T, p Part) {
	for _, row := range p.Rows {
		if row.PerSecond.Median <= 0 || row.PerSecond.Min > row.PerSecond.Max || row.PerCPUSecond.Median <= 0 || row.Checked == 0 {
			t.Errorf("row %+v", row)
		}
	}
	for _, l := range p.Latencies {
		if l.P50 <= 0 || l.P50 > l.P99 || l.P99 > l.Max || strings.HasPrefix(l.Server, ours) != (l.ServerP99 > 0) {
			t.Errorf("latency %+v", l)
		}
	}
	for _, m := range p.Memory {
		if m.RSSFrom <= 0 || m.RSSTo <= 0 {
			t.Errorf("memory %+v", m)
		}
	}
}

func checkClusters(t *testing.T, report Report) {
	if s := report.part("start").Start; s.Median <= 0 {
		t.Errorf("start %+v", s)
	}
	if w := report.part("consistency").Writes; len(w) != 8 {
		t.Errorf("single writes %+v", w)
	}
	if n := report.part("nodes").Nodes; n.IdleRSS <= 0 {
		t.Errorf("nodes %+v", n)
	}
	if p := report.part("replicas").Replicas; p == nil || p.AtLeader.Min <= 0 || p.AtEveryNode.Min <= 0 || p.BareRaft.Min <= 0 || p.BackAfter.Max <= 0 {
		t.Errorf("replicas %+v", p)
	}
	// The others may do without the node that stands still; they can't know
	// before its lease is over.
	if e := report.part("consistency").Erasures; e == nil || e.AllWell.Min <= 0 || e.OneStandsStill.Min < 1 || e.ReadsThroughDeaths == 0 {
		t.Errorf("erasures %+v", e)
	}
	p := report.part("recovery")
	if v := p.Recovery; v.ImportNone <= 0 || v.ImportContinuous <= 0 || p.Rows[0].Ratio <= 0 || v.Memory <= 0 || v.MostOnDisk <= v.Memory ||
		v.BackAfter <= 0 || v.SentToIt <= 0 || len(v.PowerCuts) != 1 || v.PowerCuts[0].ReadyAfter.Min <= 0 || len(v.Waits) != 1 {
		t.Errorf("recovery %+v", v)
	}
}

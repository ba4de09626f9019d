//go:build linux

package bench

import (
	"bytes"
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/test/server"
)

// slowScenarios are tested by `make integration`.
var slowScenarios = []string{"busy", "three", "log", "people"}

func TestMain(m *testing.M) {
	ServeAsChild()
	m.Run()
}

// smallConfig returns a configuration small enough for a test.
func smallConfig(t *testing.T) Config {
	program, err := server.BuildProgram(t.TempDir(), "")
	server.Must(t, err)
	cfg := Quick()
	cfg.Cloakroom, cfg.Peer, cfg.Out, cfg.Log, cfg.unlocked = program, FindPeer(), t.TempDir(), t.Output(), true
	cfg.People, cfg.FewerPeople, cfg.Connections = 1000, 500, 4
	cfg.Observe, cfg.Tail = 50*time.Millisecond, 50*time.Millisecond
	cfg.Only = slices.DeleteFunc(Scenarios(), func(name string) bool {
		return name == "against" || name == "clients" || name == "disks" || name == "growth" || slices.Contains(slowScenarios, name)
	})
	cfg.shards, cfg.Round = 2, 20*time.Millisecond
	return cfg
}

// TestSmoke runs the scenarios of one build with real nodes, and with a peer if there is one.
func TestSmoke(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it runs every scenario with real nodes")
	}
	cfg := smallConfig(t)
	cfg.Postgres = FindPostgres()
	cfg.Vault, _ = exec.LookPath("vault")
	report, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range report {
		checkFigures(t, p)
	}
	for _, p := range report.part("reads").Protections {
		if p.On == (p.Name == "guarded memory") {
			t.Errorf("a node that locks nothing shows %+v", p)
		}
	}
	for _, w := range report.part("columns").Ways {
		if want := w.Name == ours || strings.HasPrefix(w.Name, "a plain column"); want != (w.SignUp.Min > 0) {
			t.Errorf("%s has the sign-up %+v", w.Name, w.SignUp)
		}
	}
	if disk := report.part("recovery").Figures[1]; disk.Value.Min <= 1 {
		t.Errorf("the disk holds less than the records: %+v", disk)
	}
	if s := report.part("search").Search; s.Contains[0].Median <= 0 || s.Miss[0].Median <= 0 || s.Equals[0].Median <= 0 || s.Sorted[1].Median <= 0 || s.ArrangeNew.Median <= 0 || s.Name[0].Bytes <= 0 {
		t.Errorf("search %+v", s)
	}
	var saved Report
	if err := json.Unmarshal(mustContain(t, filepath.Join(cfg.Out, "bench.json")), &saved); err != nil || !bytes.Equal(saved.Markdown(), report.Markdown()) {
		t.Errorf("bench.json holds another report: %v", err)
	}
	mustContain(t, filepath.Join(cfg.Out, "bench.md"), "| leases | on |", "steal, %", "ms for a sign-up", "writes a second for 4 callers", "| Cloakroom, only in memory |", "after erasing", "one slow value", "bytes a person after", "| seconds for a restart after a kill |")
	if page := saved.fill(mustContain(t, "../README.md")); !bytes.Contains(page, []byte("pages a second for 4 callers")) {
		t.Errorf("the README did not get the headline:\n%s", page)
	}
	if err := Publish(cfg.Out); err == nil {
		t.Error("a run of one round was published")
	}
}

func TestIntegrationBackupsAndKeys(t *testing.T) {
	if os.Getenv("INTEGRATION") == "" {
		t.Skip("slow: `make integration` runs it")
	}
	cfg := smallConfig(t)
	cfg.Only, cfg.Source = slowScenarios, ".."
	report, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if v := report.part("busy").Busy; len(v) != 6 || slices.ContainsFunc(v, func(b Busy) bool { return b.P99.Min <= 0 || b.QuietP99.Min <= 0 || b.Seconds.Min <= 0 }) {
		t.Errorf("busy %+v", v)
	}
	checkFigures(t, *report.part("three"))
	for _, step := range report.part("people").Steps {
		if few, many := step.Costs[0], step.Costs[1]; few.Seconds.Min <= 0 || many.People != 10*few.People || many.Peak.Min <= many.Overhead.Max {
			t.Errorf("step %+v", step)
		}
	}
	mustContain(t, filepath.Join(cfg.Out, "bench.md"), "for each GiB", "`seal`", "ms to find one person", "| a restart, until logins work |")
}

func TestIntegrationPagesKeepTheirNamesOnSlowDisks(t *testing.T) {
	if os.Getenv("INTEGRATION") == "" {
		t.Skip("slow: `make integration` runs it")
	}
	cfg := smallConfig(t)
	cfg.Tail = 9 * time.Second
	const delay = 500 * time.Millisecond
	oneRow := func(r *run, ctx context.Context) error {
		row, err := r.measureDiskFault(ctx, defaultNodes, diskFault{name: "slow", delay: delay})
		r.part.Disks = append(r.part.Disks, row)
		return err
	}
	report, err := runAll(t.Context(), cfg, []scenario{{"disks", oneRow}})
	server.Must(t, err)
	if row := report[0].Disks[0]; row.Incomplete > 0 || row.FailedDeposits > 0 || row.DepositSeconds < delay.Seconds() {
		t.Errorf("got %+v, want whole pages, and deposits that wait for an fsync", row)
	}
	mustContain(t, filepath.Join(cfg.Out, "bench.md"), "| slow | 3 | 90 | 0 |")
}

func TestClientsBesideThePeer(t *testing.T) {
	if os.Getenv("CLIENTS") == "" {
		t.Skip("needs Python, Node.js and Valkey's clients: `make clients` runs it")
	}
	t.Setenv("NODE_PATH", filepath.Join(os.Getenv("CLIENTS"), "../node_modules")) // for iovalkey
	cfg := smallConfig(t)
	cfg.Only, cfg.Source, cfg.People = []string{"clients"}, "..", 20_000
	cfg.Postgres = FindPostgres()
	report, err := Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range report[0].Clients {
		if c.Node.Min <= 0 || c.Cache.Min <= 0 || c.Peer.Min <= 0 {
			t.Errorf("got %+v", c)
		}
		if inScript := !strings.HasPrefix(c.Language, "Go,"); inScript && c.Column.Min <= 0 {
			t.Errorf("got no time for PostgreSQL: %+v", c)
		}
	}
	for _, c := range report[0].ClientWrites {
		if c.Node.Min <= 0 || c.Column.Min <= 0 {
			t.Errorf("got %+v", c)
		}
	}
	mustContain(t, filepath.Join(cfg.Out, "bench.md"), "| Python, ", "| Node.js, ", "| Go, ",
		"| Python, beside psycopg |", "| Node.js, beside pg |", "| Go, beside pgx |")
}

func checkFigures(t *testing.T, p Part) {
	if slices.ContainsFunc(p.Figures, func(f Figure) bool { return f.Value.Min <= 0 }) ||
		slices.ContainsFunc(p.Costs, func(c Cost) bool { return c.Ours.Min <= 0 }) ||
		slices.ContainsFunc(p.Ways, func(w Way) bool { return w.Page.Min <= 0 || w.Rate.Min <= 0 }) {
		t.Errorf("a figure is missing: %+v", p)
	}
	for _, row := range p.Rows {
		if row.PerSecond.Median <= 0 || row.PerSecond.Min > row.PerSecond.Max || row.CPUMicros <= 0 || row.Checked == 0 {
			t.Errorf("row %+v", row)
		}
	}
	for _, l := range p.Latencies {
		if l.P50 <= 0 || l.P50 > l.P99 || l.P99 > l.Max {
			t.Errorf("latency %+v", l)
		}
	}
}

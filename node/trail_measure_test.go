package node_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/node"
	"cloakroom/node/audit"
)

// A renderer shows random pages of the same 10,000 people, 100 pages a second over three nodes.
func TestMeasureAMonthOfLogs(t *testing.T) {
	t.Parallel()
	if os.Getenv("MEASURE") == "" {
		t.Skip("writes 1 GB; set MEASURE=1")
	}
	dir := t.TempDir()
	nodes := mustStartCluster(t, 3, func(cfg *node.Config) { cfg.AuditFile = filepath.Join(dir, cfg.Name, "audit.log") })
	ids := []cloakroom.Pseudonym{idOf(t, nodes[0].deposit(ada).ID)}
	for len(ids) < 10_000 {
		ids = append(ids, idOf(t, newID()))
	}
	// One log is generated. Each node searches it as that of a removed node, which is the same work.
	month := t.TempDir()
	size := writeMonth(t, nodes[0].node, filepath.Join(month, "audit.log"), ids)
	t.Logf("%.1f MB a day on each of three nodes", float64(size)/30e6)
	for _, h := range nodes {
		if err := os.CopyFS(filepath.Join(dir, h.node.Name(), "audit-removed", "old-"+h.node.Name()), os.DirFS(month)); err != nil {
			t.Fatal(err)
		}
	}
	for range 3 {
		start, used := time.Now(), processorTime(t)
		got := nodes[0].node.Trail().Readers(t.Context(), ids[0], time.Time{}, time.Time{})
		t.Logf("the query took %v, and %v of processor time for all nodes", time.Since(start), processorTime(t)-used)
		if !got.Complete || len(got.Logs) != 6 || len(got.Reads) != 30 || len(got.Reads[29].Hours) != 24 {
			t.Fatalf("%d days, gaps %v", len(got.Reads), got.Gaps)
		}
	}
}

// writeMonth writes one node's log. The 2,000 pages of an hour's first minute name everybody,
// so one request with the same sums stands for each later minute.
func writeMonth(t *testing.T, n *node.Node, path string, ids []cloakroom.Pseudonym) (size int) {
	var minute atomic.Int64
	now := func() time.Time { return time.Date(2026, 1, 15, 0, int(minute.Load()), 0, 0, time.UTC) }
	file, err := os.Create(path)
	if err != nil {
		t.Fatal(err)
	}
	log, err := audit.New(audit.Config{File: file, CountRepeats: true, Deadline: 1000 * time.Hour, Now: now})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	reads, err := audit.NewReads(log, n.AuditCipher)
	if err != nil {
		t.Fatal(err)
	}
	defer reads.Close()
	e := audit.Entry{Request: []byte("0123456789abcdef0123456789abcdef"), Principal: "renderer", Address: "192.0.2.10",
		Action: "resolve", Fields: []string{"display_name"}, Form: "plain", Purpose: "display", Outcome: "ok"}
	for range 30 * 24 * 60 {
		pages := 1
		if now().Minute() == 0 {
			pages = 2000
		}
		e.Asked, e.Found = 200_000/pages, 200_000/pages
		for range pages {
			var page [100]cloakroom.Pseudonym
			for i := range page {
				page[i] = ids[i*100+rand.IntN(100)]
			}
			if err := reads.Record(&e, page[:]); err != nil {
				t.Fatal(err)
			}
		}
		reads.Flush()
		minute.Add(1)
	}
	info, err := file.Stat()
	if err != nil {
		t.Fatal(err)
	}
	return int(info.Size())
}

func processorTime(t *testing.T) time.Duration {
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

//go:build linux

package hosts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestAuditKeepsTheReadsOfRemovedNodes(t *testing.T) {
	t.Parallel()
	if testing.Short() {
		t.Skip("long: removes three of five processes")
	}
	const id = "00000000-0000-4000-8000-000000000000"
	f := newFleet(t, nil)
	f.Shards = 1
	f.Node("n1").editConfig("shards: 1", "shards: 1, replication: 1")
	n1 := f.startCluster(1, "n1", "n2", "n3", "n4", "n5")
	f.depositPeople(n1, 1)
	var readers []string
	read := func(at *Node) {
		readers = append(readers, fmt.Sprint("reader-", len(readers)))
		if a := at.sendWithRetry(f.operators, f.Principal(at, readers[len(readers)-1], workerGrant...), "GET", "/v1/subjects/"+id, ""); a.code != 200 {
			t.Fatal(a)
		}
	}
	wantAll := func() {
		t.Helper()
		out := n1.Do("auditor", "audit", "query", "--subject", id) // a gap fails the command
		for _, name := range readers {
			if !strings.Contains(out, name) {
				t.Fatalf("the audit has forgotten %s:\n%s", name, out)
			}
		}
	}

	// After its drain, n5 serves again, and its log is rotated and compressed.
	n4, n5 := f.Node("n4"), f.Node("n5")
	read(n5)
	must(t, os.Rename(n4.Data(), n4.Data()+".moved")) // a node without a folder gets no log
	n1.awaitOutput("folder of n4 were deleted or moved", "health")
	n1.awaitOutput("n3 has its audit log", "nodes", "drain", "n5")
	must(t, os.Rename(n4.Data()+".moved", n4.Data()))
	n1.awaitHealthy()
	n1.awaitOutput("n4 has its audit log", "nodes", "drain", "n5")
	read(n5)
	log := filepath.Join(n5.Data(), "audit.log")
	must(t, os.Rename(log, log+".1"))
	read(n5)
	must(t, exec.Command("gzip", log+".1").Run())
	n5.Do("operator", "nodes", "remove", "n5")
	n5.Process().AwaitEnd(t, defaultTimeout) // until then, the fleet waits for new principals to reach it
	wantAll()

	// n4 passes that log on. An unreadable file fails the drain, and the node stops before its removal.
	junk := filepath.Join(n4.Data(), "audit.log.7")
	must(t, os.WriteFile(junk, []byte("no log\n"), 0o600))
	if _, stderr, code := n1.As("operator", "nodes", "drain", "n4"); code != 3 || !strings.Contains(stderr, "audit.log.7 cannot be read") {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	must(t, os.Remove(junk))
	n1.Do("operator", "nodes", "drain", "n4")
	read(n4)
	n4.stop()
	if _, stderr, code := n1.As("operator", "nodes", "remove", "n4"); code != 0 || !strings.Contains(stderr, "n3 has its audit log") {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	wantAll()

	// n3 has served nobody.
	n1.Do("operator", "nodes", "drain", "n3")
	n1.Do("operator", "nodes", "remove", "n3")
	wantAll()
	copies, _ := filepath.Glob(filepath.Join(f.Node("n2").Data(), "audit-removed", "n5", "*"))
	n1.Do("auditor", append([]string{"audit", "verify", "--node", "n5"}, copies...)...)
	if out := n1.Do("auditor", "audit", "verify"); strings.Count(out, "\npassed") != 5 {
		t.Errorf("want the logs of five nodes:\n%s", out)
	}
	copies, _ = filepath.Glob(filepath.Join(f.Node("n2").Data(), "audit-removed", "n4", "*"))
	must(t, exec.Command("sed", "-i", "s/reader-/nobody-/", copies[0]).Run())
	if out, stderr, code := n1.As("auditor", "audit", "verify", "--json"); code != 1 || !strings.Contains(out, "not as it was written") || !strings.Contains(stderr, "for n4 (the audit log is not as it was written)\n") {
		t.Errorf("exit code %d: %s%s", code, out, stderr)
	}
}

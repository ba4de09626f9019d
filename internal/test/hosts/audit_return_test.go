//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestADeadNodesAuditLogIsRestoredFromBackupBeforeTheOldKeyRetires(t *testing.T) {
	if testing.Short() {
		t.Skip("long: loses one of three processes")
	}
	t.Parallel()
	const id = "00000000-0000-4000-8000-000000000000"
	f := newFleet(t, nil)
	f.Shards = 1
	n1 := f.startCluster(1, "n1", "n2", "n3")
	f.depositPeople(n1, 1)
	n3, save := f.Node("n3"), []string{"backup", "save", t.TempDir()}
	if a := n3.sendWithRetry(f.operators, f.Principal(n3, "reception", workerGrant...), "GET", "/v1/subjects/"+id, ""); a.code != 200 {
		t.Fatal(a)
	}
	n1.Do("operator", save...)
	n3.Do("auditor", "audit", "export", "--node", "n3") // no backup has these entries
	n3.stop()
	must(t, os.RemoveAll(filepath.Join(n1.Data(), "audit-standby"))) // as if n1 had no room for it
	n1.awaitOutput("n3 is removed", "nodes", "remove", "n3", "--dead")
	n1.Do("operator", "keys", "rotate")
	n1.awaitOutput("the last backup needs the old key", "keys", "show")
	n1.Do("operator", save...)
	out, _, _ := n1.As("auditor", "audit", "query", "--json", "--subject", id)
	if !strings.Contains(out, "reception") || strings.Count(out, `"detail"`) != 1 || !strings.Contains(out, "restored from a backup") {
		t.Errorf("want the read and one gap: %s", out)
	}
	if out, _, _ := n1.As("auditor", "audit", "export", "--node", "n3"); !strings.Contains(out, "reception") {
		t.Errorf("the export of the removed node lacks the read: %s", out)
	}
	if out, _, _ := n1.As("auditor", "audit", "verify"); !strings.Contains(out, "audit verify --accept-loss n3") {
		t.Errorf("want the advice to accept the loss: %s", out)
	}
	n1.Do("auditor", "audit", "verify", "--accept-loss", "n3")
	n1.Do("auditor", "audit", "verify")
}

//go:build linux

package hosts

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestAdviceWhenMemoryHoldsTheLastCopy(t *testing.T) {
	t.Parallel()
	deleting := func(part string) func(*testing.T, *Node) func() {
		return func(t *testing.T, n *Node) func() {
			return func() {
				Await(t, defaultTimeout, func() error { return os.RemoveAll(filepath.Join(n.Data(), part)) })
			}
		}
	}
	for _, tt := range []struct {
		name    string
		nodes   []string
		prepare func(*testing.T, *Node) (fail func())
	}{
		{"the folder is deleted", []string{"n1"}, deleting("")},
		{"the logs are deleted", []string{"n1"}, deleting("shards")},
		{"all disks fail", []string{"n1", "n2", "n3"}, func(t *testing.T, n *Node) func() { return n.newFSDisk(t, "xfs").injectError }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			f := slowFleet(t)
			var faults []func()
			for _, name := range tt.nodes {
				faults = append(faults, tt.prepare(t, f.Node(name)))
			}
			n1 := f.startCluster(2, tt.nodes...)
			f.depositPeople(n1, 12)
			token := f.Principal(n1, "writer", workerGrant...)
			for _, fail := range faults {
				fail()
			}
			n1.followStanding(" running, because its memory may hold the last copy", func(string) {
				n1.wantNoFinding("restart", "`recover`", "cloakroom recover")
				if a := n1.send(f.operators, token, "DELETE", "/v1/subjects/00000000-0000-4000-8000-000000000001", ""); a.code/100 != 5 {
					t.Errorf("an erasure that no disk keeps gets %v", a)
				}
				n1.followObstacle("n1", "Keep it running, and do what `cloakroom health` says.")
				file := filepath.Join(f.Dir, "rescue.tar")
				if out, _, code := n1.As("auditor", "backup", "save", file); code == 0 {
					t.Fatalf("a token without the action gets a backup: %s", out)
				}
				n1.Do("operator", "backup", "save", file)
				f.write("share", f.Shares[0])
				if out := f.Do("backup", "verify", file, "--share-file", f.token("share")); !strings.Contains(out, "12 values") {
					t.Errorf("the backup lacks people:\n%s", out)
				}
			})
		})
	}
}

// The drain used to wait for ever, and the node created its folder again.
func TestAdviceForADrainWithoutAFolder(t *testing.T) {
	t.Parallel()
	f := slowFleet(t)
	n1, n2 := f.startCluster(1, "n1", "n2", "n3"), f.Node("n2")
	f.Join(n1, "n4")
	n1.awaitHealthy()
	must(t, os.Rename(n2.Data(), n2.Data()+".moved"))
	n1.follow("the other nodes have all data but its audit log", func(string) {
		if _, stderr, code := n1.As("operator", "nodes", "drain", "n2"); code != 3 {
			t.Errorf("exit code %d: %s", code, stderr)
		}
		must(t, os.Rename(n2.Data()+".moved", n2.Data()))
	})
	n1.awaitOutput("has its audit log", "nodes", "drain", "n2")
	n1.awaitHealthy()
}

// followObstacle waits until `nodes safe-to-stop` gives that advice, which asks for no action.
func (n *Node) followObstacle(name, advice string) {
	n.fleet.t.Helper()
	n.awaitOutput(advice, "nodes", "safe-to-stop", name)
}

package node_test

import (
	"bytes"
	"encoding/hex"
	"os"
	"path/filepath"
	"testing"
	"time"

	"cloakroom/node"
	"cloakroom/node/audit"
)

// The directory records the head of each node's audit log, so that a change to the file while the node
// was down is detected.
func TestTheDirectoryKnowsWhereAnAuditLogEnded(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "none", shards: 2}) // each start adds audit entries, because the shards start over
		const name = "n1"
		s.kill(name)
		s.reconfigure(name, withAuditFile(t))

		for range 2 {
			i := s.start(name)
			s.unseal(i).waitReady()
			if _, err := i.node.Membership().CreateJoinTokens(t.Context(), "operator", time.Hour, 1); err != nil {
				t.Fatal(err)
			}
			if err := i.node.Close(); err != nil {
				t.Fatal(err)
			}
		}
		i := s.start(name)
		s.unseal(i).waitReady()
		kept := headsOf(t, i)
		if len(kept) != 2 {
			t.Fatalf("%d heads are kept, want one for each of two lives", len(kept))
		}
		log, err := os.ReadFile(i.cfg.AuditFile)
		if err != nil {
			t.Fatal(err)
		}
		if r := verify(t, kept, log); r.Proven < kept[1].Seq || len(r.Faults) > 0 || len(r.Absent) > 0 || r.Begun > 0 {
			t.Errorf("got %+v", r)
		}
		if r := verify(t, kept, bytes.Replace(log, []byte("ok"), []byte("no"), 1)); len(r.Faults) == 0 {
			t.Error("a changed entry is not found")
		}
	})
}

func headsOf(t *testing.T, i *testNode) (kept []audit.Head) {
	t.Helper()
	heads, err := i.node.Operators().AuditHeads(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, h := range heads {
		head := audit.Head{Seq: h.Seq}
		if _, err := hex.Decode(head.Hash[:], []byte(h.Hash)); err != nil {
			t.Fatal(err)
		}
		kept = append(kept, head)
	}
	return kept
}

func verify(t *testing.T, kept []audit.Head, log []byte) audit.Report {
	t.Helper()
	check := audit.NewCheck(kept)
	if err := check.Read(bytes.NewReader(log)); err != nil {
		t.Fatal(err)
	}
	return check.Report()
}

// A node that its peers unseal writes no entry at its start. It reported the end of its file, whoever had written that.
func TestAnIdleNodeReportsNoHeadAfterItsStart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		dir := t.TempDir()
		l := newCluster(t, options{nodes: 3, disk: "continuous", config: func(cfg *node.Config) {
			cfg.AuditFile = filepath.Join(dir, cfg.Name, "audit.log")
		}})
		l.nodes["n3"].resolveLatest([]string{l.deposit(ada).ID}, `["display_name"]`)
		l.kill("n3")
		l.start("n3").waitReady()
		<-time.After(25 * time.Second) // two turns to report a head
		for _, h := range l.node.Trail().Heads().Heads {
			if h.Node == "n3" {
				t.Errorf("n3 has reported entry %d, which it knows only from its file", h.Seq)
			}
		}
	})
}

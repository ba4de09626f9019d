package node_test

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
	"cloakroom/node"
)

func TestEveryNodeListsALossOnceItHasAcceptedIt(t *testing.T) {
	bubble(t, func(t *testing.T) {
		l := newCluster(t, options{nodes: 3, disk: "continuous"})
		for i, h := range l.list() {
			loss := sysapi.AuditLoss{First: uint64(i + 1), Hash: strings.Repeat("a", 64)}
			l.must(h.node.Trail().AcceptLoss(t.Context(), "auditor", sysapi.AuditLosses{Node: "n1", Losses: []sysapi.AuditLoss{loss}}))
			if got := h.node.Trail().Heads().Accepted; len(got) != i+1 {
				t.Errorf("%s lists %v", h.cfg.Name, got)
			}
		}
	})
}

func TestTheDirectoryRecordsALogTrimButNotAForgedFirstEntryNumber(t *testing.T) {
	bubble(t, func(t *testing.T) {
		path := filepath.Join(t.TempDir(), "audit.log")
		l := newCluster(t, options{disk: "continuous", config: func(cfg *node.Config) {
			cfg.AuditFile = path
			cfg.AuditMaxSize = 64 << 10
			cfg.AuditKeep = 1
		}})
		person := l.deposit(ada)
		rotate := func(number string) sysapi.AuditChain {
			for range 1000 {
				if _, err := os.Stat(path + ".00000000" + number); err != nil {
					l.callByID("GET", person, "").want(t, 200, "")
				}
			}
			<-time.After(15 * time.Second) // the node reports its head
			return l.node.Trail().Heads().Chains[0]
		}
		confirmed := rotate("2")
		gaps := l.node.Trail().Readers(t.Context(), idOf(t, person.ID), time.Time{}, time.Time{}).Gaps
		if confirmed.FirstHash == "" || len(gaps) != 1 || !strings.Contains(gaps[0].Detail, "audit.keep has deleted them") {
			t.Errorf("got the outline %+v and the gaps %v", confirmed, gaps)
		}

		text, err := os.ReadFile(path)
		l.must(err)
		first, _, _ := bytes.Cut(text, []byte("\n"))
		forged := regexp.MustCompile(`"seq":\d+`).ReplaceAll(first, []byte(`"seq":9000000`))
		l.must(os.WriteFile(path, append(append(forged, '\n'), text...), 0o600))
		if got := rotate("3"); got.First != confirmed.First {
			t.Errorf("the directory lets the log begin with entry %d", got.First)
		}
	})
}

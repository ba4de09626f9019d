package auditcmd

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/node/audit"
)

// entriesSince returns a model whose one process has written twenty entries in the day or so after start.
func entriesSince(t *testing.T, start time.Time) *clusterModel {
	m := newClusterModel(t, 0)
	m.now = start
	m.start()
	for range 20 {
		m.write("status")
	}
	m.report()
	m.stop()
	return m
}

// filesOf returns one file with the entries from first to last, or none if first is 0.
func (m *clusterModel) filesOf(first, last int) []*modelFile {
	if first == 0 {
		return nil
	}
	f := &modelFile{}
	for _, e := range m.written[first-1 : last] {
		f.lines = append(f.lines, e.text)
	}
	return []*modelFile{f}
}

func TestVerifyFailsIfRecentEntriesAreInNoFolder(t *testing.T) {
	const recent, old = month - 48*time.Hour, month + 48*time.Hour
	for name, test := range map[string]struct {
		age         time.Duration
		n2, n3, own [2]int
		kept        uint64
		fails       bool
	}{
		"deleted":                {age: recent, own: [2]int{10, 20}, fails: true},
		"all but the head":       {age: recent, own: [2]int{20, 20}, fails: true},
		"old enough":             {age: old, own: [2]int{10, 20}},
		"trimmed":                {age: recent, own: [2]int{10, 20}, kept: 10},
		"trimmed, then deleted":  {age: recent, own: [2]int{10, 20}, kept: 9, fails: true},
		"a copy adjoins":         {age: recent, n2: [2]int{1, 9}, own: [2]int{10, 20}},
		"a copy overlaps":        {age: recent, n2: [2]int{1, 12}, own: [2]int{10, 20}},
		"a copy ends too early":  {age: recent, n2: [2]int{1, 8}, own: [2]int{10, 20}, fails: true},
		"a copy begins too late": {age: recent, n2: [2]int{2, 12}, own: [2]int{10, 20}, fails: true},
		"a copy of the middle":   {age: recent, n2: [2]int{5, 7}, own: [2]int{1, 20}},
		"two copies":             {age: recent, n2: [2]int{5, 12}, n3: [2]int{1, 6}, own: [2]int{10, 20}},
	} {
		m := entriesSince(t, time.Now().UTC().Add(-test.age))
		for folder, entries := range map[string][2]int{"n2": test.n2, "n3": test.n3, "": test.own} {
			m.folders[folder] = m.filesOf(entries[0], entries[1])
		}
		m.list.Chains[0].First = max(test.kept, 1)
		logs := m.store(t.TempDir())
		r := logs.verifyCluster()
		if r.Has(audit.FaultDeleted) != test.fails || (verdict(r) != nil) != test.fails {
			t.Errorf("%s: got %v: %s", name, verdict(r), printed(r))
		}
		if logs.acceptProposedLosses() != test.fails {
			t.Errorf("%s: proposed %v", name, r.Unaccepted)
		}
	}
}

func TestAnAcceptedDeletionExcusesNoLaterOne(t *testing.T) {
	m := entriesSince(t, time.Now().UTC().Add(-48*time.Hour))
	m.folders[""] = m.filesOf(10, 20)
	m.store(t.TempDir()).acceptProposedLosses()
	m.folders[""] = m.filesOf(11, 20)
	if r := m.store(t.TempDir()).verifyCluster(); !r.Has(audit.FaultDeleted) {
		t.Errorf("got %s", printed(r))
	}
}

// A real node cannot be made to trim between the calls for its heads and for its files.
func TestVerifyWaitsForTheReportOfATrim(t *testing.T) {
	m := entriesSince(t, time.Now().UTC().Add(-48*time.Hour))
	text := textOf(m.filesOf(10, 20)[0].lines)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == sysapi.AuditHeads.Path {
			json.NewEncoder(w).Encode(sysapi.AuditHeadList{Nodes: []string{"n1"}})
			return
		}
		json.NewEncoder(w).Encode(sysapi.AuditPiece{Files: []string{"live"}, Data: []byte(text)})
	}))
	defer node.Close()
	server, err := client.New(client.Config{Addr: node.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	loads := 0
	load := func(context.Context) (client.AuditHeadList, error) {
		heads := m.list
		heads.Chains = []client.AuditChain{m.list.Chains[0]}
		loads++
		if loads > 2 {
			heads.Chains[0].First = 10
		}
		return heads, nil
	}
	var out strings.Builder
	if err := verifyCluster(t.Context(), &cli.Env{Out: &out}, server, load); err != nil {
		t.Errorf("%v: %s", err, &out)
	}
}

package auditcmd

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"

	"cloakroom/client"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/node/audit"
)

// A real node cannot be made to trim between two given calls.
func TestVerifyPassesIfTheOldestFileIsTrimmedMeanwhile(t *testing.T) {
	log, err := audit.New(audit.Config{RingBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	log.Note(&audit.Entry{Action: "read", Outcome: "ok"})
	files := []string{"oldest", "live"}
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var want sysapi.AuditExport
		switch {
		case json.NewDecoder(r.Body).Decode(&want) != nil:
			io.WriteString(w, `{"nodes":["n1"]}`)
		case want.File == "oldest":
			files = files[1:]
			w.Header().Set("Content-Type", "application/problem+json")
			w.WriteHeader(http.StatusConflict)
			io.WriteString(w, `{"type":"/problems/conflict","status":409}`)
		default:
			json.NewEncoder(w).Encode(sysapi.AuditPiece{Files: files, Data: log.Recent(nil)})
		}
	}))
	defer node.Close()
	server, err := client.New(client.Config{Addr: node.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var out strings.Builder
	if err := verifyCluster(t.Context(), &cli.Env{Out: &out}, server, fixedHeads(client.AuditHeadList{})); err != nil || len(files) != 1 {
		t.Errorf("%v, with the files %v: %s", err, files, &out)
	}
}

func TestAFaultNamesItsFileAndTheNodeThatHasIt(t *testing.T) {
	log, err := audit.New(audit.Config{RingBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	log.Note(&audit.Entry{Action: "read", Outcome: "ok"})
	log.Close()
	edited := bytes.Replace(log.Recent(nil), []byte(`"ok"`), []byte(`"no"`), 1)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			io.WriteString(w, `{"nodes":["n1"]}`)
			return
		}
		json.NewEncoder(w).Encode(sysapi.AuditPiece{Files: []string{"5e:audit.log.1"}, Kept: []string{"n2"}, Data: edited})
	}))
	defer node.Close()
	server, err := client.New(client.Config{Addr: node.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var out strings.Builder
	err = verifyCluster(t.Context(), &cli.Env{Out: &out}, server, fixedHeads(client.AuditHeadList{}))
	for _, want := range []string{"line 1 of audit.log.1 on n1", "line 1 of audit-removed/n2/audit.log.1 on n1"} {
		if err == nil || !strings.Contains(out.String(), want) {
			t.Errorf("got %v and %q, want %q", err, &out, want)
		}
	}
}

// Behind a load balancer, the next call can reach a node that has not applied the change yet.
func TestAcceptingALossSucceedsAtANodeThatLags(t *testing.T) {
	m := twentyEntries(t)
	m.list.Nodes = []string{"n1"}
	files := map[string][]string{"first": m.folders[""][0].lines, "last": m.folders[""][3].lines}
	accepted := false
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var want sysapi.AuditExport
		switch r.URL.Path {
		case sysapi.AuditHeads.Path:
			json.NewEncoder(w).Encode(m.list)
		case sysapi.AuditAcceptLoss.Path:
			accepted = true
			w.WriteHeader(http.StatusNoContent)
		default:
			json.NewDecoder(r.Body).Decode(&want)
			json.NewEncoder(w).Encode(sysapi.AuditPiece{Files: []string{"first", "last"}, Data: []byte(textOf(files[want.File]))})
		}
	}))
	defer node.Close()
	server, err := client.New(client.Config{Addr: node.URL})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	var out strings.Builder
	if err := acceptLoss(t.Context(), &cli.Env{Out: &out}, server, "n1"); err != nil || !accepted {
		t.Errorf("got %v: %s", err, &out)
	}
}

func fixedHeads(heads client.AuditHeadList) headLoader {
	return func(context.Context) (client.AuditHeadList, error) { return heads, nil }
}

func TestSavedHeadsTakeOnlyTheLaterTrimsOfTheirOwnChains(t *testing.T) {
	saved := client.AuditHeadList{Heads: []client.AuditHead{{Node: "n1", Seq: 5}}}
	saved.Chains = []sysapi.AuditChain{{Node: "n1", Lives: []string{"a"}, First: 1}, {Node: "n1", Lives: []string{"b"}, First: 1}}
	now := client.AuditHeadList{Heads: []client.AuditHead{{Node: "n1", Seq: 90}}}
	now.Chains = []sysapi.AuditChain{{Node: "n1", Lives: []string{"b", "c"}, First: 40, FirstHash: "ab", End: "lost"}}
	got, err := withLaterTrims(saved, fixedHeads(now))(t.Context())
	want := saved
	want.Chains = []sysapi.AuditChain{saved.Chains[0], {Node: "n1", Lives: []string{"b"}, First: 40, FirstHash: "ab"}}
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v, want %+v", got, err, want)
	}
}

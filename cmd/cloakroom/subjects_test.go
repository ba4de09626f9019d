package main

import (
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client/clienttest"
)

// If some ids are unavailable, resolve prints the others and exits with 3.
func TestResolvePrintsTheRestAndExitsWith3IfSomeIDsAreUnavailable(t *testing.T) {
	t.Parallel()
	server := clienttest.Start(t)
	const there, away = "00000000-0000-4000-8000-00000000000a", "00000000-0000-4000-8000-00000000000b"
	server.Hook(func(w http.ResponseWriter, _ *http.Request) bool {
		fmt.Fprintf(w, `{"subjects":{%q:{"display_name":"Ada"}},"missing":[],"unavailable":[%q]}`, there, away)
		return true
	})
	code, stdout, stderr := runInProcess("", "--addr", server.URL, "resolve", "--field", "display_name", there, away)
	if code != 3 || !strings.Contains(stdout, "Ada") || !strings.Contains(stderr, "1 of 2 ids") {
		t.Errorf("%d %s %s", code, stdout, stderr)
	}
}

// Under the lease, a new person is unavailable if their leader is slow, and missing at a node of 0.12.0.
func TestResolveAndRevealAskTheLeaderAgain(t *testing.T) {
	t.Parallel()
	t.Run("unavailable", func(t *testing.T) { checkAsksAgain(t, `{"subjects":{},"missing":[],"unavailable":[%q]}`) })
	t.Run("missing", func(t *testing.T) { checkAsksAgain(t, `{"subjects":{},"missing":[%q]}`) })
}

func checkAsksAgain(t *testing.T, underLease string) {
	server := clienttest.Start(t)
	const id = "00000000-0000-4000-8000-00000000000a"
	server.Hook(func(w http.ResponseWriter, r *http.Request) bool {
		answer := underLease
		if r.Header.Get("Cloakroom-Consistency") == "linearizable" {
			answer = `{"subjects":{%q:{"display_name":"Ada"}},"missing":[]}`
		}
		fmt.Fprintf(w, answer, id)
		return true
	})
	person, err := cloakroom.ParsePseudonym([]byte(id))
	must(t, err)
	for command, input := range map[string]string{"resolve": id, "reveal": person.Marker()} {
		code, stdout, stderr := runInProcess(input+"\n", "--addr", server.URL, command, "--field", "display_name")
		if code != 0 || !strings.Contains(stdout, "Ada") {
			t.Errorf("%s: %d %s %s", command, code, stdout, stderr)
		}
	}
}

func TestGetAsksForLessOnlyIfItIsToldTo(t *testing.T) {
	t.Parallel()
	server := clienttest.Start(t)
	const id = "00000000-0000-4000-8000-00000000000a"
	server.Hook(func(w http.ResponseWriter, r *http.Request) bool {
		name := "Current"
		if r.Header.Get("Cloakroom-Consistency") == "lease" {
			name = "Stale"
		}
		fmt.Fprintf(w, `{"id":%q,"version":"1","fields":{"display_name":%q}}`, id, name)
		return true
	})
	for flag, want := range map[string]string{"--json": "Current", "--linearizable": "Current", "--linearizable=false": "Stale"} {
		code, stdout, stderr := runInProcess("", "--addr", server.URL, "get", flag, id)
		if code != 0 || !strings.Contains(stdout, want) {
			t.Errorf("get %s: %d %s %s, want %s", flag, code, stdout, stderr, want)
		}
	}
}

// An erasure that fails does not keep the others from being erased.
func TestEraseContinuesAfterAFailure(t *testing.T) {
	t.Parallel()
	server := clienttest.Start(t)
	token := filepath.Join(t.TempDir(), "token")
	must(t, os.WriteFile(token, []byte(clienttest.Token), 0o600))
	args := []string{"--addr", server.URL, "--token-file", token}
	const there, away = "00000000-0000-4000-8000-00000000000a", "00000000-0000-4000-8000-00000000000b"
	if code, _, stderr := runInProcess(`{"display_name":"Ada"}`, append(args, "deposit", "--id", there)...); code != 0 {
		t.Fatal(stderr)
	}
	code, stdout, stderr := runInProcess(away+"\n"+there+"\n", append(args, "erase")...)
	if code != 1 || strings.Count(stdout, "erased_at") != 1 || !strings.Contains(stderr, "id number 1") {
		t.Errorf("%d %s %s", code, stdout, stderr)
	}
}

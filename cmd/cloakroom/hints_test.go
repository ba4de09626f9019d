package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cloakroom/client/clienttest"
)

func TestCommandsNameTheNextStep(t *testing.T) {
	t.Parallel()
	server := clienttest.Start(t)
	server.Hook(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Header.Get("Authorization") != "" {
			clienttest.Problem(w, 503, "directory-stale")
		} else {
			fmt.Fprint(w, `{"node":"n3","stage":"ready","reason":"it reaches no majority","ticket":"T","state":"planned","plan":{},"losses":[{"had":2,"kept":2}]}`)
		}
		return true
	})
	host := strings.TrimPrefix(server.URL, "http://")
	for _, tt := range []struct {
		in, args string
		code     int
		want     string
	}{
		{"", "status", 0, "it reaches no majority"},
		{"token", "status --token-file -", 3, "it reaches no majority"},
		{"share", "recover --gone n1", 0, "--confirm T --addr " + server.URL + "\n"},
		{"", "shards accept-loss", 1, "may not be counted"},
		{"age-encryption.org/v1\n-> X25519", "unseal", 2, "age -d"},
		{"-----BEGIN AGE ENCRYPTED FILE-----\n", "recover", 2, "age -d"},
		{"", "nodes list --addr " + host + "," + host, 2, "not a list"},
		{"", "health --node --addr " + host + "," + host, 2, "not a list"},
	} {
		code, out, stderr := runInProcess(tt.in, strings.Fields("--addr "+server.URL+" "+tt.args)...)
		if code != tt.code || !strings.Contains(out+stderr, tt.want) {
			t.Errorf("%+v: got %d\n%s%s", tt, code, out, stderr)
		}
	}
}

// A node of an earlier version lacks the route. The error must not blame the port.
func TestTheErrorForAMissingRouteSaysThatTheNodeIsOlder(t *testing.T) {
	t.Parallel()
	server := clienttest.Start(t)
	stage := "ready"
	server.Hook(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path != "/v1/sys/status" {
			clienttest.Problem(w, 404, "no-route")
			return true
		}
		_ = json.NewEncoder(w).Encode(map[string]string{"stage": stage, "version": "v0.1"}) // a failed write makes the command fail
		return true
	})
	code, _, stderr := runInProcess("", "settings", "show", "--addr", server.URL)
	if code != 1 || !strings.Contains(stderr, "is older than this command") || !strings.Contains(stderr, "v0.1") || !strings.Contains(stderr, "Update that node first") {
		t.Errorf("%d %s", code, stderr)
	}
	stage = "" // as at the port for services
	code, _, stderr = runInProcess("", "settings", "show", "--addr", server.URL)
	if code != 1 || !strings.Contains(stderr, "Operator commands go to the operator listener") {
		t.Errorf("%d %s", code, stderr)
	}
}

func TestGuessedNodeCommandsPointToTheRightOnes(t *testing.T) {
	for _, tt := range []struct {
		args string
		code int
		want string
	}{
		{"nodes --help", 0, "cloakroom join-token create --out join.token"},
		{"nodes --help", 0, "cloakroom nodes drain n2\n  cloakroom nodes remove n2\n"},
		{"nodes add n2", 2, "`cloakroom join-token create`"},
		{"nodes join --config n2.yaml", 2, "`cloakroom node join`"},
		{"nodes rm n2", 2, "`cloakroom nodes remove NAME`"},
		{"node remove n2", 2, "`cloakroom nodes remove NAME`"},
		{"node list", 2, "`cloakroom nodes list`"},
		{"node list --json", 2, "`cloakroom nodes list`"},
		{"node list --help", 0, "cloakroom nodes --help"},
		{"nodes lsit", 2, "did you mean list?"},
		{"nodes remove add --dead=maybe", 2, "want no value, or true or false"},
	} {
		code, stdout, stderr := runInProcess("", strings.Fields(tt.args)...)
		if code != tt.code || !strings.Contains(stdout+stderr, tt.want) {
			t.Errorf("%s: got %d %s%s, want %d %s", tt.args, code, stdout, stderr, tt.code, tt.want)
		}
	}
}

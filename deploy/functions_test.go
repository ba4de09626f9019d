package deploy_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// mockKubectl knows the pod cloakroom-0, whose log is $LOG.
const mockKubectl = `#!/bin/sh
case "$*" in
*port-forward*' cloakroom-0 '*)
  [ -z "$FORBIDDEN" ] || { echo Forbidden >&2; exit 1; }
  printf 'Forwarding from 127.0.0.1:%s\n' 1 2
  exec sleep 60;;
*'logs cloakroom-0') printf '%b\n' "$LOG";;
*'get pod cloakroom-0' | *'get pods '*) ;;
*) echo NotFound >&2; exit 1;;
esac
`

// mockCloakroom asks a node with the problem $PROBLEM.
const mockCloakroom = `#!/bin/sh
case "$*" in
*--json*) echo "{\"code\": \"$PROBLEM\"}"; [ -z "$PROBLEM" ];;
*'--fingerprint sha256:'*) [ "$PROBLEM" = unreachable ] || echo 'refused: it shows sha256:shown'; exit 1;;
*) echo "$* trusts $CLOAKROOM_CACERT$CLOAKROOM_FINGERPRINT";;
esac
`

// runFunctions returns what a line prints with the functions for Kubernetes, and then its exit code.
func runFunctions(t *testing.T, line string) string {
	functions, err := filepath.Abs("kubernetes/functions.sh")
	must(t, err)
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "kubectl"), []byte(mockKubectl), 0o700))
	must(t, os.WriteFile(filepath.Join(dir, "cloakroom"), []byte(mockCloakroom), 0o700))
	const setUp = `source "$0"; attempts=0; set -o pipefail; has_secret() { :; }; show() { :; }; `
	cmd := exec.CommandContext(t.Context(), "bash", "-c", setUp+"{ "+line+"; echo $?; } >out 2>&1; cat out", functions)
	cmd.Dir = dir
	cmd.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
	out, err := cmd.Output()
	must(t, err)
	return strings.TrimSpace(string(out))
}

func TestTheFunctionsForKubernetesOnBadDays(t *testing.T) {
	const (
		logged     = `LOG='node started fingerprint=sha256:logged\nnode ready cluster_fingerprint=sha256:cluster' `
		waits      = `LOG='node started\nthis node waits to be admitted' `
		notWaiting = "cloakroom-0 does not wait for a custodian: invite it, or read its log\n1"
		waiting    = "waiting until cloakroom-0 asks for a custodian, which it does after invite\n"
	)
	for _, c := range []struct{ line, want string }{
		{"ck 0 status", "status trusts ca.pem\n0"},

		{"PROBLEM=cut-off admit custodian-1 cloakroom-0", waiting + "cloakroom-0 has the keys already\n0"},
		{logged + "PROBLEM=disk-failed admission cloakroom-0", "ready\n0"},
		{logged + "PROBLEM=sealed admission cloakroom-0", notWaiting},

		{logged + "fingerprint pod/cloakroom-0", "sha256:shown\n0"},
		{"admission pod/cloakroom-0", "ready\n0"},
		{"PROBLEM=node-waits admit custodian-1 pod/cloakroom-0 2>/dev/null",
			"nodes admit cloakroom-0 sha256:shown --token-file - trusts ca.pem\n0"},

		{logged + "PROBLEM=unreachable fingerprint cloakroom-0", "sha256:logged\n0"},
		{logged + "PROBLEM=unreachable admission cloakroom-0", "ready\n0"},
		{logged + "FORBIDDEN=1 fingerprint cloakroom-0", "Forbidden\nsha256:logged\n0"},
		{waits + "FORBIDDEN=1 admission cloakroom-0", "Forbidden\nadmitted\n0"},
		{"FORBIDDEN=1 fingerprint cloakroom-0", "Forbidden\ncloakroom-0 cannot be asked, and no fingerprint was found in its log\n1"},
	} {
		if got := runFunctions(t, c.line); got != c.want {
			t.Errorf("%s: got %q, want %q", c.line, got, c.want)
		}
	}
}

// The command here is a builtin, so ck stops its background job just after the fork.
func TestAQuickCommandThroughForwardedPortsPrintsNothingElse(t *testing.T) {
	if got := runFunctions(t, "cloakroom() { :; }; for _ in {1..20}; do ck 0 status; done"); got != "0" {
		t.Errorf("got %q, want only the exit code 0", got)
	}
}

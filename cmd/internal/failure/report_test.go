package failure

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/importer"
	"cloakroom/internal/nodeexit"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
)

// operatorDialer returns the Dialer of a command for the operator port.
func operatorDialer(t *testing.T) *connect.Dialer {
	c, dialer := connect.UseOperatorPort(new(cobra.Command)), connect.NewDialer(new(cli.Env))
	must(t, c.ParseFlags(nil))
	dialer.Configure(c)
	return dialer
}

func TestReportMapsEachErrorToAnExitCodeAndAHint(t *testing.T) {
	for _, test := range []struct {
		err  error
		code int
		hint string
	}{
		{nil, 0, ""},
		{cli.Usagef("wrong: %w", cloakroom.ErrMalformedID), 2, "--help"},
		{cloakroom.ErrSealed, 3, "unseal"},
		{cloakroom.ErrUnavailable, 3, "try again later"},
		{fmt.Errorf("deposit: %w", &client.Problem{Type: "/problems/memory-full", Status: 503}), 3, "--memory-limit"},
		{cloakroom.ErrOutcomeUnknown, 1, "may or may not have been done"},
		{fmt.Errorf("drain: %w: %w", cloakroom.ErrOutcomeUnknown, cloakroom.ErrUnavailable), 1, "may or may not have been done"},
		{&client.UnreachableError{Host: "n1:8201", Err: context.DeadlineExceeded}, 1, "may or may not have been done"},
		{&client.UnreachableError{Host: "n1:8201", Err: &net.OpError{Op: "dial", Err: errors.New("refused")}}, 1, "Is the node running there"},
		{importer.ErrRejected, 1, "Correct the rows"},
		{context.Canceled, 1, "an import with --key resumes"},
		{errors.New("something else"), 1, ""},
	} {
		var stderr strings.Builder
		if code := Report(&cli.Env{Err: &stderr}, operatorDialer(t), test.err); code != test.code || !strings.Contains(stderr.String(), test.hint) {
			t.Errorf("%v: exit code %d, want %d; said %q", test.err, code, test.code, stderr.String())
		}
	}
}

// Text from a server must not control the terminal.
func TestNoEscapesReachTheTerminal(t *testing.T) {
	var stderr, stdout strings.Builder
	Report(&cli.Env{Err: &stderr}, new(connect.Dialer), &client.Problem{Status: 400, Detail: "a\x1b[31mb", Faults: []client.Fault{{Item: 3, Field: "\x1b[2J", Reason: "x"}}})
	if err := cli.PrintTable(&stdout, [][]string{{"a\x1b[31m", "b\nc"}}); err != nil {
		t.Fatal(err)
	}
	if text := stderr.String() + stdout.String(); strings.Contains(text, "\x1b") || !strings.Contains(text, "item 3") {
		t.Errorf("got %q", text)
	}
}

// If a node's disk is not mounted and its join token is spent, the hint names the disk before it
// suggests a new token.
func TestTheHintForAUsedJoinTokenFirstSuggestsMountingTheDisk(t *testing.T) {
	for _, why := range []error{cloakroom.ErrJoinToken, node.ErrNotJoined} {
		hint := (&nodeexit.Error{Err: fmt.Errorf("start node: %w", why), Joining: true}).Hint()
		disk, token := strings.Index(hint, "see that its disk is mounted"), strings.Index(hint, "join-token create")
		if disk < 0 || token < disk {
			t.Errorf("%v: %s", why, hint)
		}
	}
}

func TestANodeCountsAsReplacedOnlyInItsOwnCluster(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	servers, err := connect.ReadKnown()
	must(t, err)
	must(t, servers.Remember("n3:8201", "old", "ours"))
	must(t, servers.Remember("test:8201", "any", "theirs"))
	for cluster, want := range map[string]string{"ours": "seems to have been replaced", "theirs": "sent. Somebody may", "": "sent. Somebody may"} {
		wantParts(t, Hint(new(connect.Dialer), servers.Peer("n3:8201", "")("new", cluster), cli.ExitFailed), want, "nodes list")
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}

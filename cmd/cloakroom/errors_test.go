package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/importer"
	"cloakroom/node"
)

func TestExitCodes(t *testing.T) {
	for _, test := range []struct {
		err  error
		code int
		hint string
	}{
		{nil, 0, ""},
		{usagef("wrong: %w", cloakroom.ErrMalformedID), 2, "--help"},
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
		a := &app{streams: streams{err: &stderr}, portKind: operatorPort}
		if code := a.report(test.err); code != test.code || !strings.Contains(stderr.String(), test.hint) {
			t.Errorf("%v: exit code %d, want %d; said %q", test.err, code, test.code, stderr.String())
		}
	}
}

// What a server sends must not drive a terminal.
func TestNoEscapesReachTheTerminal(t *testing.T) {
	var stderr, stdout strings.Builder
	a := &app{streams: streams{out: &stdout, err: &stderr}}
	a.report(&client.Problem{Status: 400, Detail: "a\x1b[31mb", Faults: []client.Fault{{Item: 3, Field: "\x1b[2J", Reason: "x"}}})
	if err := table(&stdout, [][]string{{"a\x1b[31m", "b\nc"}}); err != nil {
		t.Fatal(err)
	}
	if text := stderr.String() + stdout.String(); strings.Contains(text, "\x1b") || !strings.Contains(text, "item 3") {
		t.Errorf("got %q", text)
	}
}

// A node whose disk is not mounted, started with the token that it joined with, is told
// of the disk before it is told of a new token.
func TestAUsedJoinTokenNamesTheDisk(t *testing.T) {
	for _, why := range []error{cloakroom.ErrJoinToken, node.ErrNotJoined} {
		hint := (&startError{err: fmt.Errorf("start node: %w", why), joining: true}).hint()
		disk, token := strings.Index(hint, "see that its disk is mounted"), strings.Index(hint, "join-token create")
		if disk < 0 || token < disk {
			t.Errorf("%v: %s", why, hint)
		}
	}
}

func TestOnlyItsOwnClusterVouchesForAReplacedNode(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	servers, err := readKnown()
	must(t, err)
	must(t, servers.remember("n3:8201", "old", "ours"))
	must(t, servers.remember("test:8201", "any", "theirs"))
	for cluster, want := range map[string]string{"ours": "seems to have been replaced", "theirs": "sent. Somebody may", "": "sent. Somebody may"} {
		wantParts(t, new(app).hintOf(servers.peer("n3:8201", "")("new", cluster), exitFailed), want, "nodes list")
	}
}

package main

import (
	"context"
	"crypto/x509"
	"fmt"
	"io/fs"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"cloakroom/client"
	"cloakroom/client/clienttest"
	"cloakroom/node/audit"
)

func TestCommandsNameTheNextStep(t *testing.T) {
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
		code, out, told := runHere(tt.in, strings.Fields("--addr "+server.URL+" "+tt.args)...)
		if code != tt.code || !strings.Contains(out+told, tt.want) {
			t.Errorf("%+v: got %d\n%s%s", tt, code, out, told)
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

func TestHintsForANewNode(t *testing.T) {
	path := t.TempDir()
	wantParts(t, withChown(fs.ErrPermission, path).Error(), "sudo chown ", path)
	for want, names := range map[string][]string{"admitted": nil, "api.advertise": {"n1"}} {
		wantParts(t, certificateHint(&client.UnreachableError{Err: x509.HostnameError{Certificate: &x509.Certificate{DNSNames: names}}}), want)
	}
}

func TestWarningOfANameThatDoesNotResolve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lookup := func(ctx context.Context, host string) ([]string, error) {
			if host != "n3" {
				<-ctx.Done()
			}
			return nil, ctx.Err()
		}
		for address, warns := range map[string]bool{"n3:8202": false, "n33:8202": true, "[::1]:8202": false, "": false} {
			if text := unresolvedHostWarning(t.Context(), address, lookup); (text != "") != warns {
				t.Errorf("%s: %q", address, text)
			}
		}
	})
}

func TestALogWithOneTornLinePasses(t *testing.T) {
	var out strings.Builder
	printAuditReportText(&out, audit.Report{Entries: 27, Proven: 26, Torn: 1})
	wantParts(t, out.String(), "1 line was", "\npassed: ")
}

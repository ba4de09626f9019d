package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"cloakroom/client"
	"cloakroom/internal/test/ports"
	"cloakroom/internal/test/server"
	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node"
	"cloakroom/node/folder"
	"cloakroom/securemem"
)

// testNode is a node whose folder exists, and which has not run yet.
type testNode struct {
	folder, config, fingerprint string
	operator, api, cluster      string // addresses
	share                       string // its file
	tokens                      map[string]string
	apiExtra                    string // appended to the section api
}

// initNode makes the folder and the configuration of a single-person cluster. The node locks no memory,
// because parallel tests share one lock limit.
func initNode(t *testing.T, more string) *testNode {
	t.Helper()
	f := &testNode{folder: t.TempDir(), tokens: map[string]string{}}
	f.config, f.operator, f.api = filepath.Join(f.folder, "n1.yaml"), freePort(t), freePort(t)
	init := node.InitConfig{Folder: filepath.Join(f.folder, "data"), Name: "n1", Shards: 2, SinglePerson: true}
	init.Memory.Lock = securemem.LockOff
	made, err := node.Init(init)
	must(t, err)
	f.fingerprint = made.Fingerprint
	made.Shares[0].Use(func(text []byte) { f.share = f.file(t, "share", string(text)) })
	for _, token := range made.Tokens {
		name := filepath.Join(f.folder, token.Principal+".token")
		token.Token.Use(func(text []byte) { err = os.WriteFile(name, text, 0o600) })
		must(t, err)
		f.tokens[token.Principal] = name
	}
	must(t, made.Close())
	f.write(t, more)
	return f
}

func (f *testNode) write(t *testing.T, more string) {
	t.Helper()
	f.cluster = freePort(t)
	f.rewrite(t, "memory: { lock: off, limit: 64MiB }\n"+more)
}

func (f *testNode) rewrite(t *testing.T, more string) {
	t.Helper()
	text := fmt.Sprintf("node: { name: n1, data: data }\napi: { listen: %s%s }\noperator: { listen: %s }\ncluster: { listen: %s }\nrecovery: { mode: continuous }\n%s",
		f.api, f.apiExtra, f.operator, f.cluster, more)
	must(t, os.WriteFile(f.config, []byte(text), 0o600))
}

// freePort returns an address that nobody listens on now.
func freePort(t *testing.T) string {
	t.Helper()
	addrs, err := ports.Free(1)
	must(t, err)
	return addrs[0]
}

// start runs the node in this process, as `node run` does, until stop.
func (f *testNode) start(t *testing.T) (log *upuser.Buffer, stop func() int) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	out, in := io.Pipe()
	log = &upuser.Buffer{}
	env := &cli.Env{In: strings.NewReader(""), Out: in, Err: log, KeepDumpable: true}
	args := []string{"node", "run", "--config", f.config}
	ended := make(chan int, 1)
	go func() { // ends with cancel
		code := run(ctx, env, args)
		in.Close()
		ended <- code
	}()
	lines := bufio.NewScanner(out)
	if !lines.Scan() || !strings.HasPrefix(lines.Text(), "ready ") {
		cancel()
		t.Fatalf("not ready, code %d: %s", <-ended, log)
	}
	go io.Copy(io.Discard, out) // ends when the node does
	stop = sync.OnceValue(func() int {
		cancel()
		return <-ended
	})
	t.Cleanup(func() { stop() })
	return log, stop
}

// pinAnotherNode pins f's address to another node of the same cluster.
func (f *testNode) pinAnotherNode(t *testing.T) {
	t.Helper()
	servers, err := connect.ReadKnown()
	must(t, err)
	var file struct{ Servers map[string]connect.Identity }
	text, err := os.ReadFile(filepath.Join(os.Getenv("XDG_CONFIG_HOME"), "cloakroom", "known.json"))
	must(t, errors.Join(err, json.Unmarshal(text, &file)))
	cluster := file.Servers[f.operator].Cluster
	if cluster == "" {
		t.Error("the cluster is not known by its node")
	}
	must(t, servers.Remember(f.operator, client.Fingerprint(testCertificate(t).Leaf), cluster))
}

// verifyByCA verifies the API port in the usual way, by host name and the cluster's CA certificate.
func (f *testNode) verifyByCA(t *testing.T) {
	t.Helper()
	code, root, stderr := runInProcess("", "nodes", "ca", "--addr", f.operator)
	if code != 0 || !strings.HasPrefix(root, "-----BEGIN CERTIFICATE-----") || !strings.Contains(stderr, "fingerprint sha256:") {
		t.Fatalf("nodes ca: %d %s%s", code, root, stderr)
	}
	_, second, _ := runInProcess("", "nodes", "ca", "--p256", "--addr", f.operator)
	if strings.Count(root, "BEGIN C") != 2 || strings.Count(second, "BEGIN C") != 1 || !strings.HasSuffix(root, second) {
		t.Errorf("want two authorities, and the second with --p256:\n%s\n%s", root, second)
	}
	file := filepath.Join(f.folder, "ca.pem")
	must(t, os.WriteFile(file, []byte(root), 0o600))
	show := []string{"schema", "show", "--addr", "https://" + f.api, "--token-file", f.tokens["auditor"]}
	if code, out, trouble := runInProcess("", append(show, "--cacert", file)...); code != 0 || !strings.Contains(out, "display_name") {
		t.Errorf("with the certificate: %d %s%s", code, out, trouble)
	}
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	if code, _, trouble := runInProcess("", show...); code != 1 || !strings.Contains(trouble, "nodes ca") {
		t.Errorf("without: %d %s", code, trouble)
	}
}

func TestNodeRunServesOperatorsWhoPinItsFingerprintAndStopsCleanly(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	f := initNode(t, "")
	f.apiExtra = ", tls: internal"
	f.rewrite(t, "memory: { lock: off, limit: 64MiB }\nlog: { format: json }\n")
	log, stop := f.start(t)

	operator := []string{"--addr", f.operator, "--token-file", f.tokens["operator"]}
	ask := func(code int, want string, args ...string) {
		t.Helper()
		got, stdout, stderr := runInProcess("", append(args, operator...)...)
		if got != code || !strings.Contains(stdout+stderr, want) {
			t.Errorf("%v: %d %s%s, want %d and %q", args, got, stdout, stderr, code, want)
		}
	}
	ask(0, "n1 (this one)", "status") // the user who runs a node has its fingerprint
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	ask(1, "is not known yet: it shows the fingerprint "+f.fingerprint, "status")
	ask(0, "single person", "status", "--fingerprint", f.fingerprint)
	ask(0, "n1 (this one)", "status")
	ask(0, "directory", "shards", "list")
	f.pinAnotherNode(t)
	ask(1, "The node seems to have been replaced", "status")
	ask(1, "somebody may be intercepting the connection", "status")
	ask(0, "n1 (this one)", "status", "--fingerprint", f.fingerprint)
	// A role may use only its own actions.
	operator[3] = f.tokens["access"]
	ask(1, "one of the actions status, operate", "shards", "list")
	f.verifyByCA(t)

	if code := stop(); code != 0 {
		t.Errorf("stopped with %d: %s", code, log)
	}
	for _, want := range []string{`"msg":"node started"`, `"msg":"node ready"`, `"msg":"node stopped"`, f.fingerprint} {
		if !strings.Contains(log.String(), want) {
			t.Errorf("the log lacks %s:\n%s", want, log)
		}
	}
	trail, err := os.ReadFile(filepath.Join(f.folder, "data", "audit.log"))
	if err != nil || !bytes.Contains(trail, []byte(`"principal":"access","action":"status"`)) {
		t.Errorf("the audit log lacks the refusal: %s %v", trail, err)
	}
}

// SIGHUP applies the reloadable settings and logs the others. An invalid file changes nothing.
func TestHangup(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	f := initNode(t, "")
	log, _ := f.start(t)
	hangup := func(want string) {
		t.Helper()
		must(t, syscall.Kill(os.Getpid(), syscall.SIGHUP))
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for end := time.Now().Add(10 * time.Second); !strings.Contains(log.String(), want); <-tick.C {
			if time.Now().After(end) {
				t.Fatalf("the log lacks %q:\n%s", want, log)
			}
		}
	}
	f.rewrite(t, "log: { level: debug }\nlimits: { requests: 7 }\nmemory: { lock: off, limit: 128MiB }\n")
	hangup(`msg="configuration changes that take a restart" keys=memory.limit`)
	if !strings.Contains(log.String(), `msg="configuration read again" taken_over="limits.requests, log.level"`) {
		t.Errorf("the log does not say what was taken over:\n%s", log)
	}
	text, err := os.ReadFile(f.config)
	if err == nil {
		err = os.WriteFile(f.config, bytes.Replace(text, []byte("cluster: { "), []byte("cluster: { shards: 3, "), 1), 0o600)
	}
	must(t, err)
	hangup("the next start would fail; put them back\" keys=cluster.shards")
	f.rewrite(t, "log: { level: loud }\nmemory: { lock: off, limit: 64MiB }\n")
	hangup("configuration was not applied")
	if !strings.Contains(log.String(), `msg="configuration fault"`) || !strings.Contains(log.String(), "log.level: want debug, info, warn or error") {
		t.Errorf("the log does not say what is wrong:\n%s", log)
	}
}

// A second process on the same folder fails and changes nothing.
func TestASecondNodeOnTheSameFolderIsRefused(t *testing.T) {
	t.Setenv("XDG_CONFIG_HOME", t.TempDir())
	f := initNode(t, "")
	f.start(t)
	env := &cli.Env{In: strings.NewReader(""), Out: io.Discard, Err: &upuser.Buffer{}, KeepDumpable: true}
	args := []string{"node", "run", "--config", f.config}
	if err := execute(t.Context(), env, connect.NewDialer(env), args); !errors.Is(err, folder.ErrTaken) {
		t.Errorf("got %v", err)
	}
}

// A malformed join token is a usage error, and leaves no folder behind.
func TestAMalformedJoinTokenIsAUsageErrorAndCreatesNoFolder(t *testing.T) {
	folder := t.TempDir()
	f := &testNode{config: filepath.Join(folder, "n2.yaml"), operator: "127.0.0.1:1", api: "127.0.0.1:2", cluster: "127.0.0.1:3"}
	f.rewrite(t, "")
	token := filepath.Join(folder, "join.token")
	must(t, os.WriteFile(token, []byte("cloakroom-join-1.c2VjcmV0\n"), 0o600))
	log := &upuser.Buffer{}
	env := &cli.Env{In: strings.NewReader(""), Out: io.Discard, Err: log, KeepDumpable: true}
	args := []string{"node", "run", "--config", f.config, "--join-token-file", token}
	code := run(t.Context(), env, args)
	if text := log.String(); code != cli.ExitUsage || !strings.Contains(text, "cloakroom join-token create") || strings.Contains(text, "c2VjcmV0") {
		t.Errorf("%d %s", code, text)
	}
	if _, err := os.Stat(filepath.Join(folder, "data")); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the folder is there: %v", err)
	}
}

// file writes a file beside the configuration, and returns its path.
func (f *testNode) file(t *testing.T, name, text string) string {
	t.Helper()
	return upuser.WriteText(t, f.folder, name, text)
}

var must = server.Must

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("no %q in:\n%s", part, text)
		}
	}
}

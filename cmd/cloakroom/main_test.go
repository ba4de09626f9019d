package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sys/unix"

	"cloakroom/internal/collector"
	"cloakroom/internal/test/server"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
)

func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "cloakroom" { // if testscript knew this name, scripts could not give it to their runner
		os.Args[0] = "cloakroom"
		main()
	}
	testscript.Main(suite{m}, map[string]func(){"scriptrunner": runnerMain, "locking": locking, "demoshop": demoShop})
}

// suite prepares the process of the tests, after testscript has put its programs on PATH.
type suite struct{ *testing.M }

func (s suite) Run() int {
	program := got(exec.LookPath("scriptrunner"))
	if err := os.Link(program, filepath.Join(filepath.Dir(program), "cloakroom")); err != nil {
		panic(err)
	}
	// Most tests wait for a node. The command line is parsed later, so it can set another number.
	_ = flag.Set("test.parallel", strconv.Itoa(max(4, runtime.GOMAXPROCS(0)))) // the flag exists

	// Without this setting a node starts its program a second time. Services and TestUpPrintsCommandsThatWork still do.
	os.Setenv("GODEBUG", "asyncpreemptoff=1")

	server.CatchIgnoredSignals()
	collector.DisableForTest() // only for the nodes in this process, whose memory no test inspects
	return s.M.Run()
}

// locking runs a program with a limit on locked memory, also for root: locking KIB COMMAND [ARG…].
func locking() {
	err := func() error {
		kib, err := strconv.ParseUint(os.Args[1], 10, 32)
		if err != nil {
			return err
		}
		limit := unix.Rlimit{Cur: kib << 10, Max: kib << 10}
		if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &limit); err != nil {
			return err
		}
		if os.Geteuid() == 0 { // root regains at exec only the capabilities of the bounding set
			if err := unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_IPC_LOCK, 0, 0, 0); err != nil {
				return err
			}
		}
		program, err := exec.LookPath(os.Args[2])
		if err != nil {
			return err
		}
		return unix.Exec(program, os.Args[2:], os.Environ())
	}()
	fmt.Fprintln(os.Stderr, "locking:", err)
	os.Exit(9)
}

// TestScripts runs the scripts in testdata against a real `cloakroom dev`,
// one each, in this process. $TOKEN is the file with its token.
func TestScripts(t *testing.T) {
	t.Parallel()
	runScripts(t, "testdata/scripts", func(env *testscript.Env, token string) error {
		url, stop := startDev(t, "--token-file", token, "--people", "3", "--domain", "shop")
		env.Defer(stop)
		env.Setenv("CLOAKROOM_ADDR", url)
		return nil
	})
}

// TestCLIScriptsPassWithoutAServer runs the scripts that need no server.
func TestCLIScriptsPassWithoutAServer(t *testing.T) {
	t.Parallel()
	runScripts(t, "testdata/offline", func(*testscript.Env, string) error { return nil })
}

// TestClusterScripts runs scripts against three nodes in a process of their own.
// $NODE1 to $NODE3 are their addresses.
func TestClusterScripts(t *testing.T) {
	if testing.Short() {
		t.Skip("long: one of three real nodes dies and comes back")
	}
	t.Parallel()
	runScripts(t, "testdata/cluster", func(env *testscript.Env, token string) error {
		p := startProcess(t, 3)
		for i, url := range p.urls {
			env.Setenv(fmt.Sprintf("NODE%d", i+1), url)
		}
		env.Setenv("CLOAKROOM_CONTROL", p.socket)
		return os.WriteFile(token, []byte(clusterToken), 0o600)
	})
}

// TestLockingScripts runs scripts against three nodes in a process that can lock only 64 KiB, as in many
// containers. The file dev.stderr holds the warnings of its start.
func TestLockingScripts(t *testing.T) {
	if testing.Short() {
		t.Skip("long: one of three real nodes dies and comes back")
	}
	t.Parallel()
	runScripts(t, "testdata/locking", func(env *testscript.Env, token string) error {
		p := startProcess(t, 3, "locking", "64")
		for i, url := range p.urls {
			env.Setenv(fmt.Sprintf("NODE%d", i+1), url)
		}
		env.Setenv("CLOAKROOM_CONTROL", p.socket)
		return errors.Join(os.WriteFile(token, []byte(clusterToken), 0o600),
			os.WriteFile(filepath.Join(env.WorkDir, "dev.stderr"), []byte(p.stderr.String()), 0o600))
	})
}

func runScripts(t *testing.T, folder string, setup func(env *testscript.Env, token string) error) {
	testscript.Run(t, testscript.Params{
		Dir: folder,
		// `make released` expects some lines of old scripts to fail, and checks the lines after them too.
		ContinueOnError: os.Getenv("RELEASED") != "",
		Setup: func(env *testscript.Env) error {
			token := filepath.Join(env.WorkDir, "token")
			if err := os.WriteFile(token, []byte("script-token\n"), 0o600); err != nil {
				return err
			}
			env.Setenv("CLOAKROOM_TOKEN_FILE", token)
			env.Setenv("GOGC", "400") // then most commands end before their first garbage collection
			if err := setup(env, token); err != nil {
				return err
			}
			return startRunner(env)
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"setid":    setID,
			"setindex": setIndex, "setcursor": setCursor,
			"cloakroom": cloakroomCommand, "exits": exits, "until": untilOutput,
		},
	})
}

// runLine runs `cloakroom ARG…` in the script's [runner], and `[exec] PROGRAM ARG…` as a process.
func runLine(ts *testscript.TestScript, args []string) runnerResult {
	switch args[0] {
	case "cloakroom":
		return ts.Value(runnerKey{}).(*runner).run(ts, args[1:])
	case "exec":
		args = args[1:]
	}
	code := 0
	err := ts.Exec(args[0], args[1:]...)
	var exit *exec.ExitError
	if errors.As(err, &exit) {
		code = exit.ExitCode()
	} else {
		ts.Check(err)
	}
	return runnerResult{code, ts.ReadFile("stdout"), ts.ReadFile("stderr")}
}

// show gives the output to the next lines of the script.
func (r runnerResult) show(ts *testscript.TestScript) {
	fmt.Fprint(ts.Stdout(), r.Stdout)
	fmt.Fprint(ts.Stderr(), r.Stderr)
}

// cloakroomCommand runs a command that must succeed, or fail after "!": cloakroom [ARG…].
func cloakroomCommand(ts *testscript.TestScript, neg bool, args []string) {
	result := runLine(ts, append([]string{"cloakroom"}, args...))
	result.show(ts)
	if (result.Code != 0) != neg {
		ts.Fatalf("unexpected exit code %d", result.Code)
	}
}

// exits runs a command and checks its exit code: exits CODE COMMAND [ARG…].
func exits(ts *testscript.TestScript, _ bool, args []string) {
	result := runLine(ts, args[1:])
	result.show(ts)
	if strconv.Itoa(result.Code) != args[0] {
		ts.Fatalf("exit code %d, want %s", result.Code, args[0])
	}
}

// untilOutput repeats a command until its output matches, for example after an election: until PATTERN
// COMMAND [ARG…].
func untilOutput(ts *testscript.TestScript, _ bool, args []string) {
	want := regexp.MustCompile("(?m)" + args[0])
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	result := runLine(ts, args[1:])
	for result.Code == 0 && !want.MatchString(result.Stdout) && wait.For(ctx, 50*time.Millisecond) == nil {
		result = runLine(ts, args[1:])
	}
	result.show(ts)
	if result.Code != 0 || !want.MatchString(result.Stdout) {
		ts.Fatalf("exit code %d, want 0 and a match for %s within a minute", result.Code, want)
	}
}

// setID puts the pseudonym of a key of a map into the variable $ID, or the
// pseudonym that was printed last: setid [MAP KEY].
func setID(ts *testscript.TestScript, _ bool, args []string) {
	text, prefix := ts.ReadFile("stdout"), ""
	if len(args) == 2 {
		text, prefix = ts.ReadFile(args[0]), args[1]+","
	}
	for line := range strings.Lines(text) {
		if id, ok := strings.CutPrefix(strings.TrimSpace(line), prefix); ok && len(id) == 36 {
			ts.Setenv("ID", id)
			return
		}
	}
	ts.Fatalf("no pseudonym found")
}

// setIndex puts the index of what deposit --json printed last into $INDEX.
func setIndex(ts *testscript.TestScript, _ bool, _ []string) {
	var done struct{ Index string }
	ts.Check(json.Unmarshal([]byte(ts.ReadFile("stdout")), &done))
	ts.Setenv("INDEX", done.Index)
}

// setCursor sets CURSOR to the one that the last command printed.
func setCursor(ts *testscript.TestScript, _ bool, _ []string) {
	_, cursor, found := strings.Cut(ts.ReadFile("stdout"), "cursor  ")
	if !found {
		ts.Fatalf("no cursor was printed")
	}
	ts.Setenv("CURSOR", strings.TrimSpace(cursor))
}

// startDev runs dev on a free port until stop, and waits for its ready line.
func startDev(t testing.TB, args ...string) (url string, stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	out, in := io.Pipe()
	var stderr bytes.Buffer
	env := &cli.Env{In: strings.NewReader(""), Out: in, Err: &stderr, KeepDumpable: true}
	args = append([]string{"dev", "--listen", "127.0.0.1:0", "--memory-limit", "1GiB"}, args...)
	ended := make(chan error, 1)
	go func() { // ends with cancel
		err := execute(ctx, env, connect.NewDialer(env), args)
		in.CloseWithError(err)
		ended <- err
	}()
	lines := bufio.NewScanner(out)
	if !lines.Scan() {
		cancel()
		t.Fatalf("dev did not get ready: %v", <-ended)
	}
	url = strings.TrimPrefix(lines.Text(), "ready ")
	go io.Copy(io.Discard, out) // ends when dev does
	return url, func() {
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("dev: %v", err)
		}
	}
}

// runInProcess runs one command in this process.
func runInProcess(stdin string, args ...string) (code int, stdout, stderr string) {
	var out, err bytes.Buffer
	env := &cli.Env{In: strings.NewReader(stdin), Out: &out, Err: &err, KeepDumpable: true}
	code = run(context.Background(), env, args)
	return code, out.String(), err.String()
}

func TestDevWithTLSIsReachableOnlyWithItsCACertificate(t *testing.T) {
	t.Parallel()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	url, stop := startDev(t, "--token", "s3cret-token", "--tls", "--ca-out", ca, "--people", "1")
	defer stop()
	code, stdout, stderr := runInProcess("s3cret-token\n", "--addr", url, "--cacert", ca, "--token-file", "-", "schema", "show")
	if code != 0 || !strings.Contains(stdout, "display_name") {
		t.Errorf("with the certificate: %d %s %s", code, stdout, stderr)
	}
	code, _, stderr = runInProcess("s3cret-token\n", "--addr", url, "--token-file", "-", "schema", "show")
	if code != 1 || !strings.Contains(stderr, "CA certificate") || strings.Contains(stderr, "s3cret") {
		t.Errorf("without: %d %s", code, stderr)
	}
}

func TestDevRefusesBadFlagsWithAHint(t *testing.T) {
	t.Parallel()
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	defer taken.Close()
	for _, test := range []struct {
		args string
		code int
		want string
	}{
		{"--nodes 0", 2, "want 1 to 5"},
		{"--nodes 6", 2, "want 1 to 5"},
		{"--nodes 3 --listen 127.0.0.1:65534", 2, "a port from 0 to 65533"},
		{"--listen 127.0.0.1:port", 2, "want a port"},
		{"--control /nonexistent/socket --listen 127.0.0.1:0", 1, "another place: --control"},
		{"--listen 0.0.0.0:8200", 2, "add --tls"},
		{"--listen nonsense", 2, "want HOST:PORT"},
		{"--memory-limit 4", 2, "such as 512MiB"},
		{"--memory-lock maybe", 2, "auto"},
		{"--people -1", 2, "negative"},
		{"--budget 100", 2, "--budget: a budget is people/window"},
		{"--tls --no-tls", 2, "choose one"},
		{"--token caf\u00e9", 2, "--token"},
		{"--token-file /nonexistent", 1, "read token"},
		{"--listen " + taken.Addr().String(), 1, "another address"},
		{"extra", 2, "unknown command"},
		{"--what", 2, "unknown flag"},
	} {
		code, _, stderr := runInProcess("", append([]string{"dev"}, strings.Fields(test.args)...)...)
		if code != test.code || !strings.Contains(stderr, test.want) {
			t.Errorf("dev %s: %d %s, want %d and %q", test.args, code, stderr, test.code, test.want)
		}
	}
}

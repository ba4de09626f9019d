//go:build linux

package main

import (
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"cloakroom/internal/test/server"
	"cloakroom/internal/test/upuser"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
)

// service is `node run` in a process of its own. The test plays systemd.
type service struct {
	*server.Child // nil before the start

	t      *testing.T
	cmd    *exec.Cmd
	socket net.PacketConn
	heard  string
	log    upuser.Buffer
}

// service prepares a service without a home folder.
func (f *testNode) service(t *testing.T, args ...string) *service {
	t.Helper()
	name := "@cloakroom-test-" + rand.Text()
	socket, err := net.ListenPacket("unixgram", name)
	must(t, err)
	t.Cleanup(func() { socket.Close() })
	s := &service{t: t, socket: socket}
	s.cmd = exec.CommandContext(t.Context(), "cloakroom", append([]string{"node", "run", "--config", f.config}, args...)...)
	s.cmd.Env = append(os.Environ(), "GODEBUG=", "HOME=", "XDG_CONFIG_HOME=", "CLOAKROOM_EXIT_78=1", "NOTIFY_SOCKET="+name, "RUNTIME_DIRECTORY="+f.folder)
	s.cmd.Stderr = &s.log
	return s
}

func (s *service) start(env ...string) *service {
	s.cmd.Env = append(s.cmd.Env, env...)
	s.Child = server.Background(s.t, s.cmd)
	return s
}

// await reads notifications until one contains want, and returns it.
func (s *service) await(want string) string {
	s.t.Helper()
	must(s.t, s.socket.SetReadDeadline(time.Now().Add(2*time.Minute)))
	for buf := make([]byte, 4096); ; {
		n, _, err := s.socket.ReadFrom(buf)
		message := string(buf[:n])
		s.heard += message + "\n"
		if strings.Contains(message, want) {
			return message
		}
		if err != nil || strings.Contains(message, "STATUS=Failed") {
			s.t.Fatalf("no %q: %v\n%s%s", want, err, s.heard, &s.log)
		}
	}
}

func (s *service) ends(code int) {
	s.t.Helper()
	if err := s.Wait(); s.ProcessState.ExitCode() != code {
		s.t.Fatalf("%v, want exit code %d:\n%s", err, code, &s.log)
	}
}

func (s *service) stop() {
	s.t.Helper()
	must(s.t, s.Signal(syscall.SIGTERM))
	s.await("STOPPING=1")
	s.ends(0)
}

// succeeds runs a command and returns its output.
func succeeds(t *testing.T, args ...string) string {
	t.Helper()
	code, out, stderr := runInProcess("", args...)
	if code != 0 {
		t.Fatalf("%v: exit code %d: %s", args, code, stderr)
	}
	return out
}

func wantJSONLines(t *testing.T, log string, parts ...string) {
	t.Helper()
	for line := range strings.Lines(log) {
		if !json.Valid([]byte(line)) {
			t.Errorf("not JSON: %s", line)
		}
	}
	wantParts(t, log, parts...)
}

func TestASealedNodeNotifiesSystemdThatItIsReady(t *testing.T) {
	f := initNode(t, "")
	f.apiExtra = ", tls: internal"
	f.write(t, "log: { format: json }\n")
	s := f.service(t, "--join-token-file", f.file(t, "join.token", "used"), "--quiet").start()
	s.await("STATUS=Serving at https://")
	t.Setenv("HOME", "") // the commands can only identify the node by the file in RUNTIME_DIRECTORY
	t.Setenv("XDG_CONFIG_HOME", "")
	t.Setenv("RUNTIME_DIRECTORY", f.folder)
	succeeds(t, "schema", "show", "--addr", f.api, "--token-file", f.tokens["auditor"])
	s.stop()
	wantJSONLines(t, s.Out.String()+s.log.String(), "node stopped")
	if connect.LocalPeer(f.api) != nil {
		t.Error("the notice outlives the node")
	}

	s = f.service(t, "--join-token-file", filepath.Join(f.folder, "gone")).start("WATCHDOG_USEC=1000000")
	s.await("cloakroom unseal")
	wantParts(t, s.heard, "READY=1")
	s.await("WATCHDOG=1")
	must(t, s.Signal(syscall.SIGHUP))
	s.await("RELOADING=1\nMONOTONIC_USEC=")
	s.await("READY=1")
	if s.Out.String() != "" {
		t.Errorf("a sealed node prints %s", &s.Out)
	}
	succeeds(t, "unseal", "--addr", f.operator, "--share-file", f.share)
	s.await("STATUS=Serving")
	s.stop()
	wantParts(t, s.Out.String(), "ready https://")
}

func TestAFailedStartIsJSONToo(t *testing.T) {
	t.Parallel()
	f := initNode(t, "log: { format: json }\n")
	must(t, os.RemoveAll(filepath.Join(f.folder, "data")))
	token := []string{"--join-token-file", filepath.Join(f.folder, "gone")}
	s := f.service(t, token...).start()
	s.await("join-token create")
	s.ends(cli.ExitPermanent)
	wantJSONLines(t, s.log.String(), `"hint":`, "node init")
	if strings.Contains(s.heard, "READY") {
		t.Errorf("systemd heard %s", s.heard)
	}
	f.service(t, token...).start("NOTIFY_SOCKET=").ends(cli.ExitFailed)
	f.service(t, append(token, "--wait")...).start().await("READY=1\nSTATUS=Empty")

	f.write(t, "colour: red\nlog: { format: json }\n")
	s = f.service(t).start()
	s.ends(cli.ExitPermanent)
	wantJSONLines(t, s.log.String(), "configuration fault", "colour")
}

func TestFilesThatOthersCanReadAreNamed(t *testing.T) {
	f := initNode(t, "")
	t.Setenv("RUNTIME_DIRECTORY", f.folder)
	token := f.file(t, "join.token", "used")
	var remedies []string
	for _, path := range []string{filepath.Join(f.folder, "data"), filepath.Join(f.folder, "data", "node.key"), f.share, token} {
		must(t, os.Chmod(path, 0o704))
		remedies = append(remedies, "`chmod o-rwx "+path+"`")
	}
	_, _, stderr := runInProcess("", "node", "check-config", "--config", f.config, "--share-file", f.share)
	wantParts(t, stderr, remedies...)
	f.service(t, "--share-file", token).start("CLOAKROOM_EXIT_78=").ends(cli.ExitUsage)
	s := f.service(t, "--share-file", f.share, "--join-token-file", token).start()
	s.await("STATUS=Serving")
	wantParts(t, succeeds(t, "status", "--addr", f.operator, "--token-file", f.tokens["operator"]), append(remedies, "n1 can open itself")...)
	s.stop()
	wantParts(t, s.log.String(), remedies...)
}

func TestASecondSignalIsLogged(t *testing.T) {
	t.Parallel()
	f := initNode(t, "log: { format: json }\n")
	pipe := filepath.Join(f.folder, "pipe")
	must(t, syscall.Mkfifo(pipe, 0o600))
	s := f.service(t, "--join-token-file", pipe).start()
	silent, err := os.OpenFile(pipe, os.O_WRONLY, 0) // from now on the node hangs in a read
	must(t, err)
	defer silent.Close()
	wait.Until(t.Context(), time.Minute, func() bool { // the kernel merges signals that come together
		return s.Signal(syscall.SIGTERM) != nil || strings.Contains(s.log.String(), "second signal")
	})
	s.ends(-1)
	wantJSONLines(t, s.log.String(), "second signal")
}

func TestTheUnitRestartsANodeThatCrashes(t *testing.T) {
	t.Parallel()
	unit, err := os.ReadFile("../../deploy/debian/cloakroom.service")
	must(t, err)
	wantParts(t, string(unit), fmt.Sprintf("\nEnvironment=CLOAKROOM_EXIT_78=1\nRestartPreventExitStatus=%d\n", cli.ExitPermanent))
	s := initNode(t, "").service(t).start("GOTRACEBACK=none")
	s.await("READY=1")
	must(t, s.Signal(syscall.SIGABRT)) // as the watchdog does
	if err := s.Wait(); err == nil || s.ProcessState.ExitCode() == cli.ExitPermanent {
		t.Errorf("the unit would not restart after %v", err)
	}
}

func TestInitFailsWithAdviceIfItsTarOutputIsABrokenPipe(t *testing.T) {
	t.Parallel()
	f := initNode(t, "")
	must(t, os.RemoveAll(filepath.Join(f.folder, "data")))
	reader, writer, err := os.Pipe()
	must(t, errors.Join(err, reader.Close()))
	defer writer.Close()
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), "cloakroom", "node", "init", "--config", f.config, "--single-person", "--print-secrets", "--tar")
	cmd.Stdout, cmd.Stderr = writer, &stderr
	if cmd.Run() == nil {
		t.Error("init succeeds")
	}
	wantParts(t, stderr.String(), "found it again")
}

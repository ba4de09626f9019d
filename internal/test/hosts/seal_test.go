//go:build linux

package hosts

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// keysBlocks returns the blocks of commands under a heading of the page on keys.
func keysBlocks(t *testing.T, heading string) (scripts []string) {
	t.Helper()
	for _, b := range ReadRunbook(t, "../../../docs/operate/keys.md").blocks {
		if b.Heading == heading {
			scripts = append(scripts, b.Script)
		}
	}
	if len(scripts) == 0 {
		t.Fatalf("the page on keys has no commands under %q", heading)
	}
	return scripts
}

// asOperator prepares a script that runs in the fleet's folder, and calls this node with the operator's token.
func (n *Node) asOperator(script string, env ...string) *exec.Cmd {
	cmd := prepare(n.shell("set -e\n"+script), n.fleet.Dir)
	cmd.Env = append(cmd.Env, "CLOAKROOM_OPERATOR_ADDR="+n.Place.Address(Operator), "CLOAKROOM_TOKEN_FILE="+n.fleet.token("operator"))
	cmd.Env = append(cmd.Env, env...)
	return cmd
}

// mustRun runs a script from asOperator, which must succeed.
func (n *Node) mustRun(script string, env ...string) string {
	n.fleet.t.Helper()
	return mustRun(n.fleet.t, n.asOperator(script, env...))
}

// awaitCount waits until the node's process has printed a text that often.
func (n *Node) awaitCount(text string, count int) {
	n.fleet.t.Helper()
	Await(n.fleet.t, defaultTimeout, func() error {
		if got := strings.Count(n.Process().Log(), text); got < count {
			return fmt.Errorf("%s has printed %q %d times, want %d", n.Name, text, got, count)
		}
		return nil
	})
}

const sealedByOrder = "custodians open it with"

func TestIntegrationSealReachesEveryNodeAndReportsAnUnresponsiveOne(t *testing.T) {
	integration(t)
	t.Parallel()
	f, n1 := startThreeNodes(t, nil)
	f.write("share", f.Shares[0])
	people := &recoveryPage{Fleet: f, token: f.Principal(n1, "worker", workerGrant...)}
	people.awaitStatus("PUT", 1, "200 201")
	unseal := func(round int) {
		t.Helper()
		for _, name := range f.Names() {
			f.Node(name).awaitCount(sealedByOrder, round)
			f.Node(name).awaitCount("stage=sealed", round)
		}
		n1.followStanding("find out who ordered it", func(string) {
			n1.Process().AwaitLine(t, "by=operator", defaultTimeout)
			n1.mustRun("cloakroom unseal < share.token")
		})
		for _, name := range f.Names() {
			f.Node(name).awaitCount(readyLine, round+1)
		}
		people.awaitStatus("GET", 1, "200")
	}

	begun := time.Now()
	out, complaint, code := run(n1.asOperator(keysBlocks(t, "Seal the cluster")[0]))
	answered := time.Since(begun)
	for _, name := range f.Names() {
		f.Node(name).awaitCount("node started", 2)
	}
	t.Logf("answered after %v, all processes replaced after %v; exit code %d\n%s%s", answered, time.Since(begun), code, out, complaint)
	Await(t, defaultTimeout, func() error { // a repeat shows the list again
		if out, complaint, code := n1.As("operator", "seal", "--json"); code != 0 || strings.Count(out, `"stored": true`) != 3 {
			return fmt.Errorf("exit code %d\n%s%s", code, out, complaint)
		}
		return nil
	})
	unseal(1)

	f.Node("n3").Process().Pause()
	if out, complaint, code := n1.As("operator", "seal"); code != 1 || !strings.Contains(out, "NOT SEALED") || !strings.Contains(complaint, "n3 may still have the keys") {
		t.Errorf("with a silent node: exit code %d\n%s%s", code, out, complaint)
	}
	f.Node("n3").Process().Resume()
	unseal(2)
}

// sharesInHardware follows a recipe of the page on keys, with the software that env names in place of the device.
// fail makes the device fail. Before that, it may check that the device still gives the share.
func sharesInHardware(t *testing.T, heading string, env []string, fail func(check func())) {
	f := newFleet(t, nil)
	n := f.Bootstrap("n1")
	n.Process().Kill()
	f.write("share", f.Shares[0])
	local := strings.NewReplacer("/etc/cloakroom/node.yaml", n.Config(), "/etc/cloakroom", f.Dir, "/run/share", f.Dir+"/share",
		"/usr/lib/libvendor-pkcs11.so", "/usr/lib/softhsm/libsofthsm2.so")
	n.mustRun("cp share.token share; echo 123456 > pin")
	for _, script := range keysBlocks(t, heading) {
		n.mustRun(local.Replace(script), env...)
	}
	use := keysBlocks(t, "Keep shares in hardware")
	check, runNode := local.Replace(use[0]), "exec "+local.Replace(use[1])
	n.mustRun(check, env...)
	started := func() *Process {
		p := start(t, n.asOperator(runNode, env...))
		n.mu.Lock()
		defer n.mu.Unlock()
		n.process = p
		return p
	}
	started().AwaitLine(t, readyLine, defaultTimeout)
	n.Process().Kill()

	fail(func() { n.mustRun(check, env...) })
	if _, complaint, code := run(n.asOperator(check, env...)); code == 0 || !strings.Contains(complaint, "share command 1: it failed") {
		t.Errorf("check-config without the device: exit code %d, %s", code, complaint)
	}
	started().AwaitLine(t, "a share command has failed", defaultTimeout)
	n.awaitOutput("share command 1: it failed: exit status", "status")
	n.mustRun("cloakroom unseal < share.token")
	n.Process().AwaitLine(t, readyLine, defaultTimeout)
}

func TestIntegrationShareInAnHSM(t *testing.T) {
	integration(t, "softhsm2-util", "pkcs11-tool", "openssl")
	t.Parallel()
	tokens, config := t.TempDir(), filepath.Join(t.TempDir(), "softhsm2.conf")
	must(t, os.WriteFile(config, []byte("directories.tokendir = "+tokens+"\nlog.level = ERROR\n"), 0o600))
	env := []string{"SOFTHSM2_CONF=" + config}
	cmd := exec.Command("softhsm2-util", "--init-token", "--free", "--label", "cloakroom", "--pin", "123456", "--so-pin", "654321")
	cmd.Env = env
	mustRun(t, cmd)
	sharesInHardware(t, "With PKCS#11", env, func(func()) { _ = os.RemoveAll(tokens) })
}

func TestIntegrationShareInATPM(t *testing.T) {
	integration(t, "swtpm", "tpm2_unseal")
	t.Parallel()
	state := t.TempDir()
	socket := filepath.Join(state, "s")
	var tpm *Process
	powerOn := func() {
		_, _ = os.Remove(socket), os.Remove(socket+".ctrl") // a kill leaves them behind
		tpm = start(t, exec.Command("swtpm", "socket", "--tpm2", "--tpmstate", "dir="+state, "--flags", "not-need-init,startup-clear",
			"--server", "type=unixio,path="+socket, "--ctrl", "type=unixio,path="+socket+".ctrl"))
		Await(t, defaultTimeout, func() error {
			_, first := os.Stat(socket)
			_, second := os.Stat(socket + ".ctrl")
			return errors.Join(first, second)
		})
	}
	powerOn()
	sharesInHardware(t, "With a TPM", []string{"TPM2TOOLS_TCTI=swtpm:path=" + socket}, func(check func()) {
		for range 6 { // swtpm locks out after three
			tpm.Kill()
			powerOn()
			check()
		}
		tpm.Kill()
	})
}

// An upgrade replaces the program on disk long before the operator restarts a node.
func TestIntegrationSealReexecutesTheRunningBinaryNotTheOneOnDisk(t *testing.T) {
	integration(t)
	t.Parallel()
	f := newFleet(t, nil)
	original, installed := f.Program, filepath.Join(f.Dir, "installed")
	must(t, exec.Command("cp", original, installed).Run())
	f.Program = installed
	n := f.Bootstrap("n1")
	f.Program = original
	must(t, os.WriteFile(installed+".new", []byte("#!/bin/sh\nexit 1\n"), 0o755))
	must(t, os.Rename(installed+".new", installed))
	n.As("operator", "seal")
	n.awaitCount(sealedByOrder, 1)
	if name, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", n.Process().PID())); string(name) != "installed\n" {
		t.Errorf("ps shows the node as %q: %v", name, err)
	}
}

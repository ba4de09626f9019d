//go:build linux

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"cloakroom/internal/test/upuser"
)

// buildWith builds the program with further environment variables, and returns its path.
func buildWith(t *testing.T, env ...string) string {
	t.Helper()
	program := filepath.Join(t.TempDir(), "cloakroom")
	build := exec.CommandContext(t.Context(), "go", "build", "-o", program, "cloakroom/cmd/cloakroom")
	build.Env = append(os.Environ(), env...)
	mustRun(t, build)
	return program
}

// upWith starts `up` with a command line that ends in a program, and waits until it is ready.
func upWith(u *upuser.User, program, flags string) *upuser.Program {
	u.Helper()
	p := u.Background("sh", "-c", "exec "+program+" up --memory-lock off --listen "+u.Addrs[0]+" "+flags)
	u.Await(p, "ready http")
	u.Exports = "export CLOAKROOM_ADDR=http://" + u.Addrs[0] + " CLOAKROOM_OPERATOR_ADDR=" + u.Addrs[1] + "\n"
	return p
}

func TestIntegrationOtherBuildWithoutWiping(t *testing.T) {
	integration(t)
	u := upuser.New(t)
	for program, warns := range map[string]bool{buildWith(t, "GOEXPERIMENT="): true, buildWith(t, "GOEXPERIMENT=runtimesecret"): false} {
		p := upWith(u, program, "data --share-file share --backup-to none")
		for _, text := range []string{u.Shell(program + " health --wait --token-file data/operator.token"),
			u.Shell(program + " node check-config --config data/node.yaml 2>&1"), p.Log.String()} {
			if strings.Contains(text, "make install") != warns {
				t.Errorf("want a warning: %v, got %s", warns, text)
			}
		}
		p.End(syscall.SIGTERM)
	}
}

func TestIntegrationOtherBuildForArm64(t *testing.T) {
	integration(t, "qemu-aarch64")
	// With this GODEBUG, the program does not execute itself again, which would bypass the emulator.
	u, native, arm := upuser.New(t), buildWith(t), "env GODEBUG=asyncpreemptoff=1 qemu-aarch64 "+buildWith(t, "GOARCH=arm64")
	deposit := func(program, folder, name string) string {
		return u.Shell(`echo '{"display_name":"` + name + `"}' | ` + program + " deposit --token-file " + folder + "/app.token")
	}
	p := upWith(u, native, "first --share-file share --backup-to none")
	ids := deposit(native, "first", "Ada")
	u.Shell("mkdir backups; " + native + " backup save backups --token-file first/operator.token")
	p.End(syscall.SIGTERM)

	p = upWith(u, arm, "second --restore backups --share-file share --backup-to none --accept-unknown-erasures")
	ids += " " + deposit(arm, "second", "Grace")
	p.End(syscall.SIGKILL)
	upWith(u, arm, "second")
	if got := u.Shell(arm + " resolve --field display_name --token-file second/app.token " + ids); !strings.Contains(got, "Ada") || !strings.Contains(got, "Grace") {
		t.Errorf("after a restore and a restart: %s", got)
	}
}

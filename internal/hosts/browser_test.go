//go:build linux

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Each file of client/js/test/browser starts its own nodes and its own Chromium.
func TestClientsInABrowser(t *testing.T) {
	app := os.Getenv("CLIENTS")
	if app == "" {
		t.Skip("make clients runs it")
	}
	t.Parallel()
	repository, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec node --test --test-concurrency=2 --test-timeout=300000 test/browser/*.test.js")
	cmd.Dir, cmd.WaitDelay = app, patience
	cmd.Env = append(os.Environ(), "CLOAKROOM_PROGRAM="+program(t, ""), "REPOSITORY="+repository)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

//go:build linux

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Each file of client/js/test/browser starts its own nodes and its own browsers.
// With FIGURES set, it measures a page instead.
func TestClientsInABrowser(t *testing.T) {
	app := os.Getenv("CLIENTS")
	if app == "" {
		t.Skip("make clients runs it")
	}
	t.Parallel()
	repository, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	files := "*.test.js"
	if os.Getenv("FIGURES") != "" {
		files = "figures.js"
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", "exec node --test --test-concurrency=2 --test-timeout=900000 test/browser/"+files)
	cmd.Dir, cmd.WaitDelay = app, defaultTimeout
	cmd.Env = append(os.Environ(), "CLOAKROOM_PROGRAM="+program(t, ""), "REPOSITORY="+repository)
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	if err != nil {
		t.Fatal(err)
	}
}

//go:build linux

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
)

// The commits of the releases that run beside the current program in upgrade tests.
const (
	firstRelease  = "ddb4a28"  // cluster level 0
	secondRelease = "e43c20e"  // cluster level 1
	thirdRelease  = "00dea4a8" // cluster level 2
	fourthRelease = "891a5037" // cluster level 3
	fifthRelease  = "f42c6efb" // cluster level 4
)

// Released builds the program of the first release and returns its path. Its source
// is taken from the history of this repository, or from the archive that RELEASED
// names. Where there is neither, the test is skipped.
func Released(t testing.TB) string { return buildRelease(t, firstRelease, "RELEASED") }

// buildRelease builds a release. The environment variable can name an archive of its source.
func buildRelease(t testing.TB, commit, variable string) string {
	t.Helper()
	folder := t.TempDir()
	archive := os.Getenv(variable)
	if archive == "" {
		archive = filepath.Join(folder, "source.tar")
		root, err := exec.Command("go", "env", "GOMOD").Output()
		if err != nil {
			t.Fatal(err)
		}
		cmd := exec.Command("git", "archive", "-o", archive, commit)
		cmd.Dir = filepath.Dir(strings.TrimSpace(string(root)))
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Skipf("the source of %s is not here: %v: %s", commit, err, out)
		}
	}
	for _, args := range [][]string{
		{"tar", "-xf", archive, "-C", folder},
		{"go", "build", "-buildvcs=false", "-ldflags", "-s -w", "-o", "cloakroom-released", "./cmd/cloakroom"},
	} {
		cmd := exec.Command(args[0], args[1:]...)
		cmd.Dir = folder
		cmd.Env = append(os.Environ(), "GOEXPERIMENT=runtimesecret", "GOWORK=off", "GOGC=400") // GOGC makes the compiler faster
		if !strings.HasPrefix(runtime.Version(), "go1.26") {
			cmd.Env = append(cmd.Env, "GOTOOLCHAIN=go1.26.8", "GOROOT=") // the releases up to 0.4.0 work with no other Go
		}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", args[0], err, out)
		}
	}
	return filepath.Join(folder, "cloakroom-released")
}

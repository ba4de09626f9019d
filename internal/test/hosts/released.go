//go:build linux

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"testing"
)

// The commits of the releases whose programs run beside the current one in upgrade tests.
const (
	lastRelease   = "bc4a2949" // 0.12.0
	lastLevel     = 10         // the highest level of lastRelease
	tooOldRelease = "95b5d737" // 0.11.0, beside which no current node serves
)

// releaseArchive returns the path of a tar file with a release's source. That is COMMIT.tar in the folder that RELEASES
// names, or else comes from the history of this repository. Where there is neither, the test is skipped.
func releaseArchive(t testing.TB, commit string) string {
	t.Helper()
	archive := filepath.Join(os.Getenv("RELEASES"), commit+".tar")
	if _, err := os.Stat(archive); err != nil {
		archive = filepath.Join(t.TempDir(), commit+".tar")
		if out, err := exec.Command("git", "-C", sourceTree, "archive", "-o", archive, commit).CombinedOutput(); err != nil {
			t.Skipf("the source of %s is not here: %v: %s", commit, err, out)
		}
	}
	return archive
}

// buildRelease returns the path of a release's program.
func buildRelease(t testing.TB, commit string) string {
	t.Helper()
	archive := releaseArchive(t, commit)
	toolchain := regexp.MustCompile(`^go\d+\.\d+\.\d+`).FindString(runtime.Version())
	// With the Makefile's flags, the libraries are compiled already. GOGC makes the compiler faster.
	folder := cached(t, "release-"+commit, archive, "--", "env", "GOTOOLCHAIN="+toolchain, "GOROOT=", "GOWORK=off",
		"GOEXPERIMENT=runtimesecret", "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false", "GOGC=400",
		"sh", "-ec", `mkdir source; tar -xf *.tar -C source
			go -C source build -ldflags '-s -w' -o ../cloakroom-released ./cmd/cloakroom
			rm -r source *.tar`)
	return filepath.Join(folder, "cloakroom-released")
}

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

// The commits of the releases that run beside the current program in upgrade tests.
const (
	firstRelease    = "ddb4a28"  // cluster level 0
	secondRelease   = "e43c20e"  // cluster level 1
	thirdRelease    = "00dea4a8" // cluster level 2
	fourthRelease   = "891a5037" // cluster level 3
	fifthRelease    = "f42c6efb" // cluster level 4
	sixthRelease    = "b2196e02" // cluster level 5
	seventhRelease  = "d6e24556" // cluster level 6
	eighthRelease   = "7b6084f1" // cluster level 6
	ninthRelease    = "96e21171" // cluster level 7
	tenthRelease    = "e4f86baa" // cluster level 8
	eleventhRelease = "95b5d737" // cluster level 9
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
	toolchain := regexp.MustCompile(`^go1\.26\.\d+`).FindString(runtime.Version())
	if toolchain == "" {
		toolchain = "go1.26.8" // the releases up to 0.4.0 work only with Go 1.26
	}
	// With the Makefile's flags, the libraries are compiled already. GOGC makes the compiler faster.
	folder := cached(t, "release-"+commit, archive, "--", "env", "GOTOOLCHAIN="+toolchain, "GOROOT=", "GOWORK=off",
		"GOEXPERIMENT=runtimesecret", "CGO_ENABLED=0", "GOFLAGS=-trimpath -buildvcs=false -gcflags=all=-dwarf=false", "GOGC=400",
		"sh", "-ec", `mkdir source; tar -xf *.tar -C source
			go -C source build -ldflags '-s -w' -o ../cloakroom-released ./cmd/cloakroom
			rm -r source *.tar`)
	return filepath.Join(folder, "cloakroom-released")
}

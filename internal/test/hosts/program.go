//go:build linux

package hosts

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Build builds the program into a temporary folder and returns its path. version, unless "",
// replaces the version that the program reports. The build uses the same flags as the tests, so
// it reuses their compiled packages and only links.
func Build(t testing.TB, version string) string {
	t.Helper()
	program, err := build(t.TempDir(), version)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

func build(folder, version string) (string, error) {
	program := filepath.Join(folder, "cloakroom")
	flags := "-s -w" // as in a release; debug information would take most of the linker's time
	if version != "" {
		flags += " -X cloakroom/node.stamp=" + version
	}
	cmd := exec.Command("go", "build", "-buildvcs=false", "-ldflags", flags, "-o", program, "cloakroom/cmd/cloakroom")
	cmd.Env = append(os.Environ(), "GOEXPERIMENT=runtimesecret")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", &buildError{err, string(out)}
	}
	return program, nil
}

type buildError struct {
	err error
	out string
}

func (b *buildError) Error() string { return "build the program: " + b.err.Error() + "\n" + b.out }

package server

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
)

// BuildProgram builds the program cloakroom into folder, and returns its path. version, unless "", replaces the
// version that the program reports.
//
// `go run` keeps a linked program in the build cache, and `go build` does not. So `go run` builds it here, and copies
// it instead of running it. All tests then share one run of the linker.
func BuildProgram(folder, version string) (string, error) {
	program := filepath.Join(folder, "cloakroom")
	flags := "-s -w" // as in a release
	if version != "" {
		flags += " -X cloakroom/node.stamp=" + version
	}
	cmd := exec.Command("go", "run", "-buildvcs=false", "-ldflags", flags, "-exec", "cp", "cloakroom/cmd/cloakroom", program)
	cmd.Env = append(os.Environ(), "GOEXPERIMENT=runtimesecret")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build the program: %w\n%s", err, out)
	}
	return program, nil
}

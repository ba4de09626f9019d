//go:build linux

package hosts

import (
	"testing"

	"cloakroom/internal/test/server"
)

// Build builds the program into a temporary folder and returns its path. version, unless "",
// replaces the version that the program reports.
func Build(t testing.TB, version string) string {
	t.Helper()
	program, err := server.BuildProgram(t.TempDir(), version)
	if err != nil {
		t.Fatal(err)
	}
	return program
}

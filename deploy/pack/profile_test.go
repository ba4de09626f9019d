package main

import (
	"fmt"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const profile = "pages.pprof"

func TestTheProfileHoldsNoPathOfAMachine(t *testing.T) {
	text := sh(t, `gzip -dc <"$1"`, profile)
	if found := regexp.MustCompile(`[^\w./-]/(tmp|home|root|usr|var|opt|Users)/[\w./-]*`).FindString(text); found != "" {
		t.Errorf("it holds %q", found)
	}
	contains(t, text, "\x09node.test", "cloakroom/node/api/") // 9 is the length of the program's whole name
}

// The compiler finds a call by the names of both functions, and by its line from the start of the caller.
// It silently ignores a call that has moved.
func TestTheProfileFitsTheSource(t *testing.T) {
	// The project's functions and methods, without function literals.
	named := regexp.MustCompile(`^cloakroom((?:/[\w/]+)?)\.(?:\(\*\w+\)\.|\w+\.)?(\w+)$`)
	literal := regexp.MustCompile(`\.(func|gowrap|deferwrap)\d+`)
	lines := strings.Split(strings.TrimSpace(sh(t, `go tool preprofile -i "$1"`, profile)), "\n")
	equal(t, lines[0], "GO PREPROFILE V1")
	var fitting, all int
	for rest := lines[1:]; len(rest) >= 3; rest = rest[3:] {
		caller, callee := named.FindStringSubmatch(rest[0]), named.FindStringSubmatch(rest[1])
		if caller == nil || callee == nil || literal.MatchString(rest[0]+rest[1]) {
			continue
		}
		var offset, samples int
		_, err := fmt.Sscan(rest[2], &offset, &samples)
		check(t, err)
		all += samples
		if calls(t, path.Join("../..", caller[1]), caller[2], offset, callee[2]) {
			fitting += samples
		}
	}
	t.Logf("%d of %d samples are of calls that are still in their place", fitting, all)
	if fitting <= all*8/10 {
		t.Error("the profile is stale: run `make profile`, and commit it")
	}
}

// calls reports whether a function in the folder names callee, that many lines below its first.
func calls(t *testing.T, folder, caller string, offset int, callee string) bool {
	call := regexp.MustCompile(fmt.Sprintf(`(?m)^func (\(.*?\) )?%s\((.*\n){%d}.*\b%s\b`, caller, offset, callee))
	files, err := filepath.Glob(filepath.Join(folder, "*.go"))
	check(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		check(t, err)
		if call.Match(text) {
			return true
		}
	}
	return false
}

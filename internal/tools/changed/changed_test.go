package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// house is a small module: package above imports below, the tests of above import aside, and outside runs above as a program.
var house = []goPackage{
	{ImportPath: "m", Dir: ".", Names: []string{"../README.md"}},
	{ImportPath: "m/below", Dir: "below"},
	{ImportPath: "m/above", Dir: "above", Imports: []string{"fmt", "m/below"}, TestImports: []string{"m/aside"}},
	{ImportPath: "m/aside", Dir: "aside"},
	{ImportPath: "m/outside", Dir: "outside", Names: []string{"m/above", "../docs/calls.yaml", "api"}},
	{ImportPath: "m/far", Dir: "far", Names: []string{"../aside", "run"}},
}

func TestFindMapsChangedFilesToTheirPackagesAndDependents(t *testing.T) {
	for _, tt := range []struct{ name, files, changed, reached string }{
		{"nothing", "", "", ""},
		{"a package", "below/b.go", "m/below", "m/above m/below m/outside"},
		{"a test alone", "below/b_test.go", "m/below", "m/below"},
		{"what tests import", "aside/a.go", "m/aside", "m/above m/aside m/far"},
		{"test data", "above/testdata/deep/x.txt", "m/above", "m/above"},
		{"a page that a test reads", "docs/calls.yaml", "m/outside", "m/outside"},
		{"a page that nobody reads", "docs/other.md", "", ""},
		{"a script whose name is a word", "ci/run", "", ""},
		{"a folder that a test reads", "api/go.txt", "m/outside", "m/outside"},
		{"a page beside code", "below/DESIGN.md", "", ""},
		{"a page beside the root package", "README.md", "m", "m"},
		{"the root package", "m.go", "m", "m"},
		{"the module", "go.mod", "m m/above m/aside m/below m/far m/outside", "m m/above m/aside m/below m/far m/outside"},
		{"a package that is gone", "gone/g.go", "", ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			got := find(house, strings.Fields(tt.files))
			if !slices.Equal(got.changed, strings.Fields(tt.changed)) || !slices.Equal(got.reached, strings.Fields(tt.reached)) {
				t.Errorf("got %v and %v, want %s and %s", got.changed, got.reached, tt.changed, tt.reached)
			}
		})
	}
}

func TestNearestUsersImportAPackageDirectlyOrAreAboveIt(t *testing.T) {
	packages := []goPackage{
		{ImportPath: "m", Dir: "."},
		{ImportPath: "m/node", Dir: "node", Imports: []string{"m/node/api"}},
		{ImportPath: "m/node/api", Dir: "node/api", Imports: []string{"m/node/api/scan"}},
		{ImportPath: "m/node/api/scan", Dir: "node/api/scan"},
		{ImportPath: "m/node/internal/log", Dir: "node/internal/log"},
		{ImportPath: "m/internal/wait", Dir: "internal/wait"},
		{ImportPath: "m/no", Dir: "no", Imports: []string{"m"}},
		{ImportPath: "m/cmd", Dir: "cmd", Imports: []string{"m/node"}},
		{ImportPath: "m/tester", Dir: "tester", XTestImports: []string{"m/node/api/scan"}},
	}
	for file, want := range map[string]string{
		"node/api/scan/scan.go":      "m/node m/node/api m/node/api/scan m/tester",
		"node/api/scan/scan_test.go": "m/node/api/scan",
		"node/node.go":               "m/cmd m/node",
		"node/internal/log/log.go":   "m/cmd m/node m/node/internal/log",
		"internal/wait/wait.go":      "m/internal/wait",
	} {
		if got := find(packages, []string{file}).near; !slices.Equal(got, strings.Fields(want)) {
			t.Errorf("%s: got %v, want %s", file, got, want)
		}
	}
}

// TestRunPrintsPackagesChangedSinceTheGitBaseAndTheirDependents asks the real git and go about a small module with a branch.
func TestRunPrintsPackagesChangedSinceTheGitBaseAndTheirDependents(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		t.Helper()
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	git := func(args ...string) {
		t.Helper()
		args = append([]string{"-c", "user.name=a", "-c", "user.email=a@example.org"}, args...)
		if out, err := exec.Command("git", args...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
	}
	want := func(args []string, changed, reached string) {
		t.Helper()
		var out, notes bytes.Buffer
		if err := run(args, &out, &notes); err != nil {
			t.Fatal(err)
		}
		if got := out.String(); got != changed+"\n"+reached+"\n"+reached+"\n" { // here all users are near
			t.Errorf("got %q, want %q and %q", got, changed, reached)
		}
	}
	write("go.mod", "module m\n\ngo 1.27\n")
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		write(name+"/x.go", "package "+name+"\n")
	}
	write("b/x.go", "package b\n\nimport _ \"m/a\"\n")
	git("init", "-q", "-b", "main")
	git("add", ".")
	git("commit", "-q", "-m", "first")
	want(nil, "", "")

	git("checkout", "-q", "-b", "work")
	write("c/x.go", "package c // committed\n")
	git("commit", "-q", "-a", "-m", "second")
	write("a/new file.go", "package a // not known to git\n")
	want(nil, "./a ./c", "./a ./b ./c")
	want([]string{"HEAD"}, "./a", "./a ./b")

	write("tool/go.mod", "module m/tool\n\ngo 1.27\n")
	write("tool/go.work", "go 1.27\n\nuse (\n.\n..\n)\n")
	write("tool/x.go", "package tool\n\nimport _ \"m/a\"\n")
	git("add", "tool")
	git("commit", "-q", "-m", "a second module")
	workspace, err := filepath.Abs("tool/go.work")
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("GOWORK", workspace)
	want([]string{"HEAD"}, "./a", "./a ./b ./tool")

	git("branch", "-D", "main")
	if err := run(nil, &bytes.Buffer{}, &bytes.Buffer{}); err == nil || !strings.Contains(err.Error(), "BASE=") {
		t.Errorf("without a branch main: %v", err)
	}
}

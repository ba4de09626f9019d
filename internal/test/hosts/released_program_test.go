//go:build linux

package hosts

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"cloakroom/internal/test/described"
)

// currentCode is what the tests of the release run against.
type currentCode struct {
	tree, work string

	oneCluster  sync.Mutex // several clusters at a time would make the old tests miss their deadlines
	oneCompiler sync.Mutex // with an empty cache, two would compile the same libraries

	scriptRunner func() (path string, err error)   // the tests of cmd/cloakroom, which contain the program
	exchanges    func() (folder string, err error) // what the tests of the OpenAPI descriptions have recorded
}

func newCurrentCode(t *testing.T, work string) *currentCode {
	tree, err := filepath.Abs(sourceTree)
	must(t, err)
	goTest := func(env []string, args ...string) error {
		cmd := exec.Command("go", append([]string{"test", "-count=1", "-vet=off"}, args...)...)
		cmd.Dir = tree
		cmd.Env = append(cmd.Environ(), env...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", cmd, err, out)
		}
		return nil
	}
	runner, exchanges := filepath.Join(work, "scripts.test"), t.TempDir()
	return &currentCode{
		tree: tree,
		work: work,
		scriptRunner: sync.OnceValues(func() (string, error) {
			return runner, goTest(nil, "-c", "-o", runner, "./cmd/cloakroom")
		}),
		exchanges: sync.OnceValues(func() (string, error) {
			return exchanges, goTest([]string{described.RecordVariable + "=" + exchanges}, "-run", "OpenAPI", "./node", "./node/internal/api")
		}),
	}
}

// programSuites returns the suites that test the current program without a client.
func (c *currentCode) programSuites(r release) []oldSuite {
	return []oldSuite{
		{part: "commands", file: "scripts", run: func(t *testing.T) suiteResult { return c.runScripts(t, r) }},
		{part: "commands", file: "upgrade.md", run: func(t *testing.T) suiteResult { return setReleasedLevel(t, r) }},
		{part: "answers", file: "openapi.yaml", run: func(t *testing.T) suiteResult { return c.checkAnswers(t, r, "openapi.yaml") }},
		{part: "answers", file: "operator.yaml", run: func(t *testing.T) suiteResult { return c.checkAnswers(t, r, "operator.yaml") }},
	}
}

// runScripts starts the current tests of scripts in the release's folder, where they find its scripts and its manual.
func (c *currentCode) runScripts(t *testing.T, r release) suiteResult {
	runner, err := c.scriptRunner()
	must(t, err)
	folder := filepath.Join(r.tree, "cmd/cloakroom")
	result := runOldTests(t, readScripts, folder, nil, runner, "-test.v", "-test.parallel=2", "-test.run=^Test(CLI)?[A-Za-z]*Scripts")
	got := len(scriptResult.FindAllString(result.output, -1))
	if want := len(r.glob(t, "cmd/cloakroom/testdata/*/*.txtar")); got != want {
		result.failed = append(result.failed, fmt.Sprintf("%d of %d scripts have run", got, want))
	}
	return result
}

// setReleasedLevel gives a new cluster the command with which the release's manual ends an upgrade. Set-up scripts have that line too.
func setReleasedLevel(t *testing.T, r release) suiteResult {
	page := readText(t, filepath.Join(r.tree, "docs/operate/upgrade.md"))
	line := regexp.MustCompile(`(?m)^cloakroom settings set level \d+$`).FindString(page)
	if line == "" {
		t.Fatal("the page sets no level")
	}
	n := newFleet(t, nil).Bootstrap("n1")
	if _, stderr, code := n.As("operator", strings.Fields(line)[1:]...); code != 0 {
		return suiteResult{failed: []string{line}, output: stderr}
	}
	return suiteResult{passed: 1}
}

// checkAnswers validates the recorded answers against a description of the release.
func (c *currentCode) checkAnswers(t *testing.T, r release, file string) (result suiteResult) {
	folder, err := c.exchanges()
	must(t, err)
	doc := described.LoadReleased(t, filepath.Join(r.tree, "docs", file))
	for _, e := range doc.Recorded(t, folder) {
		path, err := doc.Mismatch(t, e)
		name := fmt.Sprint(e.Method, " ", path, " ", e.Status)
		switch {
		case path == "": // the release has no such route
			result.skipped++
		case err == nil:
			result.passed++
		case !slices.Contains(result.failed, name):
			result.failed = append(result.failed, name)
			result.output += fmt.Sprintf("%s: %v\n", name, err)
		}
	}
	if result.passed == 0 {
		t.Fatalf("no recorded answer matches\n%s", result.output)
	}
	return result
}

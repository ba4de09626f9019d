//go:build linux

package hosts

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// suiteNotRun matches the lines in which Node.js's TAP reporter or Python's unittest says that a test did not run,
// that it may fail, or that there was none.
var suiteNotRun = regexp.MustCompile(`(?m)^\s*(not )?ok \d+ .* # [A-Z]{4}\b.*|^# tests 0$|^OK \(.*|^Ran 0 tests.*`)

// runSuite runs tests in JavaScript or Python, and returns their output. If one of them skips, so
// does the subtest "skips", because CI sees only the results of Go.
func runSuite(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	if lines := suiteNotRun.FindAllString(string(out), -1); len(lines) > 0 {
		t.Run("skips", func(t *testing.T) { t.Skip(strings.Join(lines, "; ")) })
	}
	return string(out)
}

// The real test runners must print what runSuite looks for.
func TestClientsReportTheirSkips(t *testing.T) {
	needsClients(t)
	const node, python = `require("node:test").test("a", %s, () => {})`, "import unittest\nclass T(unittest.TestCase):\n %s\nunittest.main()"
	for _, c := range []struct {
		program, part string
		want          bool
	}{
		{node, "{}", false},
		{node, "{ skip: true }", true},
		{node, "{ to" + "do: true }", true},
		{python, "def test_a(self): pass", false},
		{python, "def test_a(self): self.skipTest('why')", true},
		{python, "@unittest.expectedFailure\n def test_a(self): self.fail()", true},
		{python, "pass", true},
	} {
		code := strings.Replace(c.program, "%s", c.part, 1)
		cmd := exec.Command("python3", "-c", code)
		if c.program == node {
			cmd = exec.Command("node", "--test-reporter=tap", "--eval", code)
		}
		if out, _ := cmd.CombinedOutput(); suiteNotRun.Match(out) != c.want {
			t.Errorf("%s: want a skip: %t, got\n%s", code, c.want, out)
		}
	}
}

//go:build linux

package hosts

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

var (
	goResult     = regexp.MustCompile(`(?m)^\s*--- (PASS|FAIL|SKIP): (\S+)`)
	scriptResult = regexp.MustCompile(`(?m)^\s*--- (PASS|FAIL|SKIP): (\S+/\S+)`)
	scriptFault  = regexp.MustCompile(`(?m)^\s*FAIL: testdata/(\S+:\d+): `)

	// The last part is there for a group of tests in Node.js.
	tapResult = regexp.MustCompile(`(?m)^\s*(ok|not ok) \d+ - (.*?)( # SKIP.*)?$(\s+---\s+duration_ms: .*\s+type: 'suite')?`)
)

// runOldTests runs a program in a folder, with some more variables, and reads the results from its output.
func runOldTests(t *testing.T, read func(output string) suiteResult, folder string, env []string, args ...string) suiteResult {
	ctx, cancel := context.WithTimeout(t.Context(), 8*time.Minute) // with an empty cache, Go compiles first
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Dir = folder
	cmd.Env = append(os.Environ(), env...)
	cmd.WaitDelay = defaultTimeout
	output, err := cmd.CombinedOutput()
	return readResults(read, string(output), err)
}

// readResults adds a failure if no test has failed, but the program has, or if it has found no test.
func readResults(read func(output string) suiteResult, output string, exit error) suiteResult {
	result := read(output)
	result.output = output
	foundNothing := result.passed+result.skipped+result.leftOut == 0
	if len(result.failed) == 0 && (exit != nil || foundNothing) {
		result.failed = []string{fmt.Sprintf("the whole file (%v)", exit)}
	}
	return result
}

func (r *suiteResult) countGo(results [][]string) {
	for _, match := range results {
		switch match[1] {
		case "PASS":
			r.passed++
		case "SKIP":
			r.skipped++
		default:
			r.failed = append(r.failed, match[2])
		}
	}
}

// readGo reads the output of `go test -v`.
func readGo(output string) (r suiteResult) {
	r.countGo(goResult.FindAllStringSubmatch(output, -1))
	if strings.Contains(output, "\npanic: ") { // the later tests have not run
		r.failed = append(r.failed, "the whole file (panic)")
	}
	return r
}

// readScripts names the lines that have failed. A script that fails without such a line has the name of its test.
func readScripts(output string) (r suiteResult) {
	r.countGo(scriptResult.FindAllStringSubmatch(output, -1))
	for _, match := range scriptFault.FindAllStringSubmatch(output, -1) {
		line := match[1]
		r.failed = slices.DeleteFunc(r.failed, func(test string) bool {
			_, script, _ := strings.Cut(test, "/")
			return strings.HasPrefix(test, "Test") && strings.Contains(line, "/"+script+".txtar:")
		})
		r.failed = append(r.failed, line)
	}
	return r
}

// readTAP reads the output of Node.js, and that of testdata/released/python_tests.py.
func readTAP(output string) (r suiteResult) {
	for _, match := range tapResult.FindAllStringSubmatch(output, -1) {
		verdict, name, skip, isGroup := match[1], match[2], match[3], match[4] != ""
		switch {
		case isGroup: // its tests have results of their own
		case verdict == "not ok":
			r.failed = append(r.failed, name)
		case skip == " # SKIP left out":
			r.leftOut++
		case skip != "":
			r.skipped++
		default:
			r.passed++
		}
	}
	return r
}

func TestNoFailureOfAnOldSuiteIsOverlooked(t *testing.T) {
	const group = "\n  ---\n  duration_ms: 1.5\n  type: 'suite'\n"
	for _, c := range []struct {
		read   func(string) suiteResult
		output string
		exit   error
		want   string // passed, skipped, left out, failed
	}{
		{readGo, "--- PASS: TestA (0s)\n--- SKIP: TestB (0s)\n--- FAIL: TestC (0s)\n", os.ErrClosed, "1 1 0 [TestC]"},
		{readGo, "--- FAIL: TestC (0s)\npanic: why\n", os.ErrClosed, "0 0 0 [TestC the whole file (panic)]"},
		{readGo, "--- PASS: TestA (0s)\n", os.ErrClosed, "1 0 0 [the whole file (file already closed)]"},
		{readGo, "PASS\n", nil, "0 0 0 [the whole file (<nil>)]"},
		{readScripts, "  FAIL: testdata/x/a.txtar:7: no match\n--- FAIL: TestX (0s)\n  --- FAIL: TestX/a (0s)\n  --- FAIL: TestX/b (0s)\n",
			os.ErrClosed, "0 0 0 [TestX/b x/a.txtar:7]"},
		{readTAP, "  not ok 1 - a b\n  ok 2 - c\nnot ok 1 - group" + group + "ok 2 - d # SKIP\nok 3 - e # SKIP left out\n", os.ErrClosed, "1 1 1 [a b]"},
		{readTAP, "  ok 1 - a\nnot ok 1 - group" + group, os.ErrClosed, "1 0 0 [the whole file (file already closed)]"},
	} {
		r := readResults(c.read, c.output, c.exit)
		if got := fmt.Sprint(r.passed, r.skipped, r.leftOut, r.failed); got != c.want {
			t.Errorf("%q: got %s, want %s", c.output, got, c.want)
		}
	}
}

//go:build linux

package hosts

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
)

// A release is a version of the project, with its source in a folder.
type release struct{ version, tree string }

// An oldSuite is some tests of a release that run together. The suites of one part are counted together.
type oldSuite struct {
	part, file string
	run        func(t *testing.T) suiteResult // nil if the file is left out
}

// suiteResult is what a run of an [oldSuite] has found.
type suiteResult struct {
	passed, skipped, leftOut int
	failed                   []string // names of tests
	onlyAtFirst              []string // the surprises that a second run did not repeat
	output                   string
}

// TestReleased runs the black-box tests of the last release against the current code. CONTRIBUTING.md says which.
// They run in processes whose results only this test reads, so they cannot count for a current test of the same name.
func TestReleased(t *testing.T) {
	work := os.Getenv("RELEASED")
	if work == "" {
		t.Skip("make released runs it")
	}
	expected, err := parseDifferences(readText(t, sourceTree+"/"+differencesFile))
	must(t, err)
	today := newCurrentCode(t, work)
	counts := &suiteCounts{byPart: map[string]*partCounts{}}
	t.Cleanup(func() { must(t, os.WriteFile(filepath.Join(work, "counts"), []byte(counts.String()), 0o600)) })

	r := unpackLastRelease(t, work)
	for _, suite := range slices.Concat(today.programSuites(r), today.clientSuites(t, r)) {
		part := r.version + "/" + suite.part
		name := part + "/" + suite.file
		if suite.run == nil {
			t.Log("left out:", name)
			counts.update(part, func(c *partCounts) { c.filesLeftOut++ })
			continue
		}
		listed := expected[name]
		delete(expected, name)
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			result := suite.check(t, name, listed)
			counts.update(part, func(c *partCounts) { c.add(result) })
		})
	}
	for name := range expected {
		t.Errorf("%s names %s, which does not run: remove it", differencesFile, name)
	}
}

// check fails the test unless exactly the listed tests of the suite fail. It gives the suite a second run, because nobody
// can mend a released test that fails now and then on a busy machine.
func (s oldSuite) check(t *testing.T, name string, listed []string) suiteResult {
	result := s.run(t)
	first := compareFailures(name, result.failed, listed)
	if len(first) == 0 {
		return result
	}
	result = s.run(t)
	if second := compareFailures(name, result.failed, listed); len(second) > 0 {
		t.Errorf("%s\n%s", result.output, strings.Join(second, "\n"))
	} else {
		result.onlyAtFirst = first
	}
	return result
}

// releaseHeading matches a release's heading in CHANGELOG.md, with its version and its commit.
var releaseHeading = regexp.MustCompile(`(?m)^## ([0-9.]+) \(.*, ([0-9a-f]+)\)$`)

// unpackLastRelease unpacks the newest release of CHANGELOG.md in the folder work.
func unpackLastRelease(t *testing.T, work string) release {
	heading := releaseHeading.FindStringSubmatch(readText(t, sourceTree+"/CHANGELOG.md"))
	if heading == nil || heading[2] != lastRelease {
		t.Fatalf("the newest release in CHANGELOG.md is %q, but lastRelease is %s", heading, lastRelease)
	}
	r := release{version: heading[1], tree: filepath.Join(work, heading[1])}
	must(t, os.Mkdir(r.tree, 0o700))
	mustRun(t, exec.Command("tar", "-xf", releaseArchive(t, lastRelease), "-C", r.tree))
	return r
}

// glob returns the files of the release that match a pattern. There must be some.
func (r release) glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(r.tree, pattern))
	if err != nil || len(files) == 0 {
		t.Fatalf("%s has no file %s: %v", r.version, pattern, err)
	}
	return files
}

// suiteCounts adds up the results of each part. It is safe for concurrent use.
type suiteCounts struct {
	mu     sync.Mutex
	byPart map[string]*partCounts
}

type partCounts struct {
	passed, failed, skipped, testsLeftOut int
	filesLeftOut                          int
	onlyAtFirst                           []string
}

func (c *partCounts) add(r suiteResult) {
	c.passed += r.passed
	c.failed += len(r.failed)
	c.skipped += r.skipped
	c.testsLeftOut += r.leftOut
	c.onlyAtFirst = append(c.onlyAtFirst, r.onlyAtFirst...)
}

func (s *suiteCounts) update(part string, change func(*partCounts)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.byPart[part] == nil {
		s.byPart[part] = new(partCounts)
	}
	change(s.byPart[part])
}

func (s *suiteCounts) String() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var text strings.Builder
	var onlyAtFirst []string
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "part\tpassed\tdiffer\tskipped\ttests left out\tfiles left out")
	for _, part := range slices.Sorted(maps.Keys(s.byPart)) {
		c := s.byPart[part]
		fmt.Fprintf(table, "%s\t%d\t%d\t%d\t%d\t%d\n", part, c.passed, c.failed, c.skipped, c.testsLeftOut, c.filesLeftOut)
		onlyAtFirst = append(onlyAtFirst, c.onlyAtFirst...)
	}
	table.Flush()
	for _, surprise := range onlyAtFirst {
		fmt.Fprintln(&text, "only in the first of two runs:", surprise)
	}
	return text.String()
}

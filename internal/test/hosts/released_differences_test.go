//go:build linux

package hosts

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const differencesFile = ".ci/released/differences"

var differenceReason = regexp.MustCompile(`^\s+(corrected|wording|taken back|breaking): \S`)

// parseDifferences returns the tests that are expected to fail, by their suite.
func parseDifferences(text string) (map[string][]string, error) {
	tests := map[string][]string{}
	unexplained := ""
	for line := range strings.SplitSeq(text, "\n") {
		suite, test, isTest := strings.Cut(line, ": ")
		switch {
		case line == "" || line[0] == '#':
		case differenceReason.MatchString(line):
			unexplained = ""
		case isTest && !strings.ContainsAny(suite, " \t"):
			tests[suite] = append(tests[suite], test)
			unexplained = line
		default:
			return nil, fmt.Errorf("%s: this is neither a test nor a reason of a permitted kind: %s", differencesFile, line)
		}
	}
	if unexplained != "" {
		return nil, fmt.Errorf("%s: no reason follows %s", differencesFile, unexplained)
	}
	return tests, nil
}

// compareFailures returns a line for each test of a suite that is only among the failed ones, or only among the listed ones.
func compareFailures(suite string, failed, listed []string) (surprises []string) {
	for _, test := range failed {
		if !slices.Contains(listed, test) {
			surprises = append(surprises, fmt.Sprintf("fails: %s: %s", suite, test))
		}
	}
	for _, test := range listed {
		if !slices.Contains(failed, test) {
			surprises = append(surprises, fmt.Sprintf("no longer fails, so remove it from %s: %s: %s", differencesFile, suite, test))
		}
	}
	return surprises
}

func TestEachExpectedDifferenceNeedsAPermittedReason(t *testing.T) {
	for text, want := range map[string]string{
		"# a: b\n\n1/a: one: two\n1/a: three\n  wording: why\n": "map[1/a:[one: two three]] <nil>",
		"1/a: one\n  breaking: why\n":                           "map[1/a:[one]] <nil>",
		"1/a: one\n":                                            "no reason follows 1/a: one",
		"1/a: one\n  corrected: why\n1/b: two\n":                "no reason follows 1/b: two",
		"1/a: one\n  stricter: why\n":                           "neither a test nor a reason",
		"1/a: one\n  taken back: \n":                            "neither a test nor a reason",
	} {
		tests, err := parseDifferences(text)
		if got := fmt.Sprint(tests, " ", err); !strings.Contains(got, want) {
			t.Errorf("%q: got %s, want %s", text, got, want)
		}
	}
}

func TestADifferenceIsASurpriseIfItIsUnlistedOrHasEnded(t *testing.T) {
	got := compareFailures("1/a", []string{"listed", "new"}, []string{"listed", "ended"})
	want := []string{"fails: 1/a: new", "no longer fails, so remove it from " + differencesFile + ": 1/a: ended"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

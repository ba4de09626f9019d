package problem

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"

	"cloakroom"
)

// Go cannot list the variables of a package, so this test reads their source.
func TestEverySentinelHasARow(t *testing.T) {
	source, err := os.ReadFile("../../errors.go")
	if err != nil {
		t.Fatal(err)
	}
	sentinels := regexp.MustCompile(`(Err\w+) += [^"\n]*"(.*)"`).FindAllStringSubmatch(string(source), -1)
	if len(sentinels) == 0 {
		t.Fatal("found no sentinel")
	}
	for _, s := range sentinels {
		at := slices.IndexFunc(table[:], func(k Kind) bool { return k.Err.Error() == s[2] })
		if at < 0 {
			t.Errorf("%s has no row", s[1])
		} else if k := table[at]; k.ports != 0 && Sentinel(k.Name) != k.Err {
			t.Errorf("%s reaches the client as %v", s[1], Sentinel(k.Name))
		}
	}
}

func TestSentinelIsNilForProblemNamesOutsideTheTable(t *testing.T) {
	for _, name := range []string{"", "internal", "no-route", "incomplete-body"} {
		if err := Sentinel(name); err != nil {
			t.Errorf("%q stands for %v", name, err)
		}
	}
}

func TestErrorsMapToAStatusPerPortAnOutcomeAndATemporaryFlag(t *testing.T) {
	for err, want := range map[error]string{ // data port, operator port, outcome, temporary
		cloakroom.ErrSealed:      "503 503 sealed true",
		cloakroom.ErrStarting:    "503 503 starting true",
		cloakroom.ErrStaleSchema: "503 500 schema-stale true",
		cloakroom.ErrRate:        "429 429 rate true",
		cloakroom.ErrNotRandomID: "422 500 malformed false",
		cloakroom.ErrNoNode:      "500 404 failed false",
		cloakroom.ErrNoKey:       "500 500 failed false",
		context.Canceled:         "504 504 failed false",
		os.ErrClosed:             "500 500 failed false",
	} {
		err := fmt.Errorf("serve: %w", err)
		if got := fmt.Sprintf("%d %d %s %t", Data.Of(err).Status, Operator.Of(err).Status, Outcome(err), Temporary(err)); got != want {
			t.Errorf("%v: got %s, want %s", err, got, want)
		}
	}
	if got := Outcome(nil); got != "ok" {
		t.Errorf("no error: got %s, want ok", got)
	}
}

func TestErrOutcomeUnknownTakesPrecedenceOverAnyJoinedError(t *testing.T) {
	for _, k := range Both.Kinds() {
		err := errors.Join(k.Err, cloakroom.ErrOutcomeUnknown)
		if Data.Of(err).Status != 504 || Operator.Of(err).Status != 504 || Outcome(err) != "unknown" || Temporary(err) {
			t.Errorf("%s hides an unknown outcome", k.Name)
		}
	}
}

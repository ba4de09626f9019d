package golden

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// Case is one of many generated cases of a test.
type Case struct {
	Input  string // only shown
	Result string
}

// CheckCases is [Check] for results that are too many to store. It shows the first cases whose results have changed.
//
// The file holds a short checksum of each result, and then the SHA-256 of all results, each followed by a newline.
func CheckCases(t testing.TB, path string, cases []Case) {
	t.Helper()
	const sumsPerLine = 20
	const maxShown = 3

	var sums []string
	all := sha256.New()
	for _, c := range cases {
		sums = append(sums, fmt.Sprintf("%.2x", sha256.Sum256([]byte(c.Result))))
		fmt.Fprintln(all, c.Result)
	}
	var file []byte
	for line := range slices.Chunk(sums, sumsPerLine) {
		file = fmt.Appendln(file, strings.Join(line, " "))
	}
	file = fmt.Appendf(file, "%x\n", all.Sum(nil))
	Write(t, path, file)

	want := strings.Fields(string(Read(t, path)))
	changed := 0
	for i, c := range cases {
		if i < len(want) && sums[i] == want[i] {
			continue
		}
		changed++
		if changed <= maxShown {
			t.Errorf("the result of case %d has changed\n%s\ngot: %s", i, c.Input, c.Result)
		}
	}
	if changed > 0 {
		t.Fatalf("%d of %d results differ from %s. If that is intended, run this test with -update.",
			changed, len(cases), path)
	}
	Check(t, path, file) // finds a change that a short checksum has missed
}

package lint

import (
	"os/exec"
	"testing"
)

// The scripts of .ci run the tests of a small module, as the steps of .ci/run do.
func TestCIFailsForATestThatDidNotRun(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil || testing.Short() {
		t.Skip("it is long, and needs jq")
	}
	sh := shellIn(t, t.TempDir())
	sh(`mkdir .ci results; cp "$ROOT/.ci/gotest" "$ROOT/.ci/check-skips" .ci
		go -C "$ROOT" build -modfile=tools.mod -o "$PWD/bin/" gotest.tools/gotestsum
		go mod init cloakroom; cp "$ROOT/internal/tools/lint/testdata/skipping_test.go.txt" sample_test.go
		printf '%s\n' 'skip TestListed  needs a moon' 'long TestParts/slow  takes a day' 'skip TestPasses' >.ci/skips`, true)

	sh(`.ci/gotest -run Listed2 .`, true, "no gdb")
	sh(`NO_SKIPS=1 .ci/gotest -run Listed2 .`, false, "NOT RUN: cloakroom TestListed2: sample_test.go:8: no gdb")
	sh(`NO_SKIPS=1 .ci/gotest -run 'Listed$' .`, true, "not run: TestListed: needs a moon")
	sh(`.ci/gotest -run Parts .`, false, "the slow part ran")

	const step, check = `TEST_RESULTS=results .ci/gotest -vet=off `, `.ci/check-skips --all results/*`
	sh(step+`-short -skip Passes .`, true)
	sh(check, false, "TestLong: sample_test.go:6: long", "TestPasses: no reason given, or no step starts it", "TestParts/missing", "name 4 of")
	sh(step+`.`, true)
	sh(check, false, "TestListed2", "TestParts/missing", "TestShrinks", "name 3 of")
	sh(`echo 'skip TestListed2|TestShrinks|TestParts/missing  not here' >>.ci/skips; `+check, true, "only with ALL=1: TestParts/slow: takes a day", "not here")
}

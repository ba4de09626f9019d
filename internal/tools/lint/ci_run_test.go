package lint

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
)

// shellIn returns a function that runs a script in dir, and checks its success and the patterns in its output.
// ROOT is the checkout. The script gets no setting of the CI run around this test.
func shellIn(t *testing.T, dir string, args ...string) func(script string, succeeds bool, want ...string) {
	return func(script string, succeeds bool, want ...string) {
		t.Helper()
		cmd := exec.Command("sh", append([]string{"-ec", "unset TEST_RESULTS NO_SKIPS ALL GIT_DIR GIT_INDEX_FILE\n" + script, "sh"}, args...)...)
		root, _ := filepath.Abs("../../..")
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "ROOT="+root, "CI_CACHE="+filepath.Join(dir, "my cache"))
		out, err := cmd.CombinedOutput()
		if (err == nil) != succeeds {
			t.Fatalf("%s: got %v, want success: %t\n%s", script, err, succeeds, out)
		}
		for _, pattern := range want {
			if !regexp.MustCompile(pattern).Match(out) {
				t.Errorf("%s: want %q in\n%s", script, pattern, out)
			}
		}
	}
}

func TestCIMakesACachedFolderOnce(t *testing.T) {
	if _, err := exec.LookPath("flock"); err != nil || testing.Short() {
		t.Skip("it syncs the disk, and needs flock")
	}
	sh := shellIn(t, t.TempDir())
	const cached = `"$ROOT/.ci/cached" sample input -- sh -c 'echo making; cat input >>output; eval "$THEN"'`
	const read = `folder=$(` + cached + `); cat "$folder/output"`

	sh(cached, false, "input: No such file")
	sh(`echo one >input; THEN=false `+cached, false, `^making\n$`)
	sh(`THEN='kill -KILL 0' setsid --wait `+cached, false, `^making\n`)
	sh(read, true, `^making\none\n$`)
	sh(`touch input; `+read, true, `^one\n$`)
	sh(cached+` another-word`, true, `^making\n`)
	sh(`echo two >input; for _ in 1 2 3; do { `+read+`; } & done; wait`, true, `^making\ntwo\ntwo\ntwo\n$`)
}

func TestCIRacesWhatHasChangedSinceTheStepLastPassed(t *testing.T) {
	if _, err := exec.LookPath("flock"); err != nil || testing.Short() {
		t.Skip("it compiles a program, and needs flock")
	}
	sh := shellIn(t, t.TempDir())
	sh(`mkdir -p tree/.ci tree/internal/tools; cd tree; touch .ci/step
		cp "$ROOT/.ci/race" "$ROOT/.ci/cached" .ci; cp -r "$ROOT/internal/tools/changed" internal/tools
		printf 'module m\n\ngo 1.27\n' >go.mod
		printf 'race:\n\t@echo "races [$(RACED)]"; test -z "$(BREAK)"\n' >Makefile
		mkdir a b c; echo 'package a' >a/a.go
		echo 'package b; import _ "m/a"' >b/b.go; echo 'package c; import _ "m/b"' >c/c.go`, true)

	const everything = `races \[./a ./b ./c ./internal/tools/changed\]`
	sh(`tree/.ci/race`, true, everything)
	sh(`cp -r tree copy; rm -r tree; mv copy tree; tree/.ci/race`, true, `races \[\]`)
	sh(`echo '// changed' >>tree/a/a.go; BREAK=1 tree/.ci/race`, false, `races \[./a ./b\]`)
	sh(`tree/.ci/race`, true, `races \[./a ./b\]`)
	sh(`tree/.ci/race`, true, `races \[\]`)
	sh(`echo '# changed' >>tree/Makefile; tree/.ci/race`, true, everything)
}

// sampleStep takes the place of .ci/step. Its one test passes only in the step root.
const sampleStep = `#!/bin/sh
echo "$1 runs as $(id -u) with $GOFLAGS"
[ -z "$GIT_DIR" ] || exit 1
[ $1 != build ] || .ci/cached tool -- echo making the tool
[ $1 = root ] && action=${AS_ROOT:-pass} || action=skip
echo '{"Action":"'$action'","Package":"cloakroom","Test":"TestOne"}' >"$(mktemp -p "$TEST_RESULTS")"
[ $1 != "$BUSY" ] || (ulimit -t 2; while :; do :; done)
[ $1 != "$STOP" ] || { kill $RUN; exec tail -f /dev/null; }
[ $1 != "$BREAK" ]`

func TestCIRunsStepsByName(t *testing.T) {
	if _, err := exec.LookPath("jq"); err != nil || os.Geteuid() != 0 || testing.Short() {
		t.Skip("it is long, and needs root and jq")
	}
	sh := shellIn(t, t.TempDir(), sampleStep)
	sh(`chmod 755 . ..; git init -q; mkdir .ci; for file in run cached check-skips; do cp "$ROOT/.ci/$file" .ci; done
		echo "$1" >.ci/step; touch .ci/install .ci/skips CHANGELOG.md; chmod +x .ci/*
		echo 'my cache' >.gitignore; echo func 'TestOne(t *testing.T)' >one_test.go`, true)

	sh(`.ci/run test tset`, false, `^FAIL: nothing ran, because there is no step 'tset'. The steps are: build test `)
	sh(`ALL=0 .ci/run fuzz`, false, "needs ALL=1")
	sh(`CI_CACHE= GIT_DIR=$PWD/.git .ci/run build`, true) // as in a hook of git
	sh(`mkdir -m 700 private; CI_CACHE=private .ci/run`, false, "every user must be able to reach it")
	sh(`BUSY=test GOFLAGS= .ci/run root test`, true, "making the tool", `test runs as 2\d+ with +-count=1`, "root runs as 0",
		`\n\nbuild .*\ntest +passed +\d+ s elapsed +[12] s of processor time\nroot .*\nSkipped tests were not checked.*\nPARTIAL RUN of root test: passed`)
	const rest = ".ci/run simulated long generated docs clients released race dumps packages kubernetes lint skips"
	sh(`.ci/run skips`, false, "Run: "+rest)
	sh(rest, true, "root +passed.*in an earlier run")

	// The latest run of a step counts, however it has ended.
	sh(`BREAK=race .ci/run race lint`, false, "race +FAILED", "lint +passed")
	sh(`.ci/run skips`, false, "race +FAILED.*in an earlier run", "Run: .ci/run race skips")
	sh(`STOP=lint RUN=$$ exec .ci/run race lint`, false, "FAILED: the run was interrupted")
	sh(`.ci/run skips`, false, "Run: .ci/run lint skips")
	sh(`AS_ROOT=skip .ci/run`, false, "NOT RUN: cloakroom TestOne")
	sh(`BREAK=lint .ci/run`, false, "lint +FAILED.*beside other steps")
	sh(`.ci/run`, true, `build runs.*\n/`, `\npassed in \d+ s\n$`)

	sh(`CI_CACHE= ALL=1 .ci/run`, true, "making the tool", "fuzz +passed")
	sh(`ALL=1 .ci/run skips`, false, "Run: ALL=1 .ci/run build test ")
	sh(`echo >>one_test.go; .ci/run skips`, false, "Run: .ci/run build test ")
	sh(`touch -d '16 days ago' "$CI_CACHE"/*/*/*.lock; .ci/run build`, true, "making the tool")
}

package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func noEnvironment(string) string { return "" }

func treeWithVersion(t *testing.T, version string) string {
	tree := t.TempDir()
	sh(t, `cd "$1"; mkdir node; echo "$2" >node/VERSION`, tree, version)
	return tree
}

// inRepository runs a script in which `commit DAY` commits everything on that day of January 2030.
func inRepository(t *testing.T, tree, script string) {
	t.Helper()
	sh(t, `cd "$1"; export GIT_CONFIG_GLOBAL=/dev/null
		commit() {
			git add .
			GIT_COMMITTER_DATE=2030-01-$1T02:00:00+02:00 git -c user.name=test -c user.email= commit --allow-empty -m change
		}
		`+script, tree)
}

// checkOrder asks dpkg, npm and pip whether each version is valid, and later than the one before.
func checkOrder(t *testing.T, ids ...identity) {
	t.Helper()
	var debian, npm, python []string
	for _, id := range ids {
		debian, npm, python = append(debian, id.debianVersion()), append(npm, id.version), append(python, id.pythonVersion())
	}
	sh(t, `old=; for new; do dpkg --validate-version $new; dpkg --compare-versions "$old" lt $new || { echo "$old, $new"; exit 1; }; old=$new; done`, debian...)
	sh(t, `node -e '
		const [npm, ...all] = process.argv.slice(1), semver = require("module").createRequire(npm)("semver");
		all.forEach((v, i) => assert(semver.valid(v) === v && (i === 0 || semver.lt(all[i - 1], v)), v));
		' "$(realpath "$(command -v npm)")" "$@"`, npm...)
	sh(t, findPython+`; "$python" -c 'if True:
		import sys
		from pip._vendor.packaging.version import Version
		all = sys.argv[1:]
		for i, v in enumerate(all): assert str(Version(v)) == v and (i == 0 or Version(all[i - 1]) < Version(v)), v
		' "$@"`, python...)
}

func TestVersionsRiseWithTheHistory(t *testing.T) {
	built(t) // needs git, dpkg, npm and pip
	tree := treeWithVersion(t, "0.6.0-dev")
	var all []identity
	for _, step := range []struct{ script, want string }{
		{`git init; commit 01; git tag v0.5.0`, "0.5.0"},
		{`mv .git .moved`, "0.6.0-dev"},
		{`mv .moved .git; commit 02`, "0.6.0-dev.20300102000000.gHASH"},
		{`touch file`, "0.6.0-dev.20300102000000.gHASH.dirty"},
		{`commit 03; git tag -d v0.5.0; git tag nightly; git tag v7`, "0.6.0-dev.20300103000000.gHASH"},
		{`git tag v0.6.0-rc.9`, "0.6.0-rc.9"},
		{`commit 04`, "0.6.0-rc.9.dev.20300104000000.gHASH"},
		{`commit 05`, "0.6.0-rc.9.dev.20300105000000.gHASH"},
		{`git tag v0.6.0-rc.10`, "0.6.0-rc.10"},
		{`echo 0.6.0 >node/VERSION`, "0.6.0-rc.10.dev.20300105000000.gHASH.dirty"},
		{`commit 06`, "0.6.0"},
		{`echo >file`, "0.6.1-dev.20300106000000.gHASH.dirty"},
		{`commit 07`, "0.6.1-dev.20300107000000.gHASH"},
		{`echo 0.7.0-dev >node/VERSION; commit 08`, "0.7.0-dev.20300108000000.gHASH"},
		{`echo 0.7.0 >node/VERSION; commit 09; git tag v1.0.0-rc.1; git tag v1.0.0`, "1.0.0"},
		{`commit 10`, "1.0.1-dev.20300110000000.gHASH"},
	} {
		inRepository(t, tree, step.script)
		id, err := identify(tree, noEnvironment)
		check(t, err)
		equal(t, id.version, strings.Replace(step.want, "HASH", fmt.Sprintf("%.12s", id.commit), 1))
		all = append(all, id)
	}
	checkOrder(t, all...)

	// An unpacked source does not take the version of a repository around it.
	unpacked := filepath.Join(tree, "unpacked")
	check(t, os.Rename(treeWithVersion(t, "0.6.0-dev"), unpacked))
	id, err := identify(unpacked, noEnvironment)
	check(t, err)
	equal(t, id.version, "0.6.0-dev")

	id, err = identify(tree, func(name string) string { return map[string]string{"VERSION": "v0.2.0"}[name] })
	check(t, err)
	equal(t, id.version, "0.2.0")
}

func TestThisTreeSortsAfterTheReleases(t *testing.T) {
	built(t) // needs dpkg, npm and pip
	id, err := identify("../..", noEnvironment)
	check(t, err)
	checkOrder(t, identity{version: "0.1.0"}, identity{version: "0.5.0"}, lastRelease, id)
}

func TestEveryVersionHasASpellingForPython(t *testing.T) {
	built(t) // needs dpkg, npm and pip
	var all []identity
	for _, tt := range [][2]string{
		{"1.0.0-rc.1", "1.0.0rc1"}, {"1.0.1-RC01", "1.0.1rc1"}, {"1.0.2-rc.0", "1.0.2rc0"}, {"1.0.3-alpha", "1.0.3a0"},
		{"1.0.4-beta.20.x-y", "1.0.4b20+x.y"}, {"1.0.5-nightly.7", "1.0.5.dev0+nightly.7"}, {"1.0.6-devel", "1.0.6.dev0+devel"},
		{"1.0.7-1", "1.0.7.dev0+1"}, {"1.0.8--", "1.0.8.dev0"}, {"1.0.9-rc.1x", "1.0.9rc0+1x"},
		{"1.1.0-0.20300101000000-1a2b3c4d5e6f.dirty", "1.1.0.dev0+0.20300101000000.1a2b3c4d5e6f.dirty"},
		{"1.2.0-dev.20300101000000.g012345678901", "1.2.0.dev20300101000000+g012345678901"},
	} {
		all = append(all, identity{version: tt[0]})
		equal(t, all[len(all)-1].pythonVersion(), tt[1])
	}
	checkOrder(t, all...)
}

func TestABadVersionFileIsRefusedByName(t *testing.T) {
	for _, tree := range []string{t.TempDir(), treeWithVersion(t, ""), treeWithVersion(t, "v0.6.0"), treeWithVersion(t, "0.6")} {
		_, err := identify(tree, noEnvironment)
		contains(t, fmt.Sprint(err), versionFile)
	}
}

// The version of a plain build comes from node/version.go, which this test builds without the rest of its package.
func TestAPlainBuildHasTheTagsVersionOnlyInACleanTaggedTree(t *testing.T) {
	built(t) // needs git
	tree := treeWithVersion(t, "0.6.0-dev")
	source, _, _ := strings.Cut(read(t, "../../node/version.go"), "// Level returns")
	check(t, os.WriteFile(filepath.Join(tree, "node/version.go"), []byte(source), 0o600))
	sh(t, `cd "$1"; go mod init cloakroom; echo 'package main; import "cloakroom/node"; func main() { println(node.Version()) }' >main.go`, tree)
	for _, step := range [][2]string{
		{`true`, "0.6.0-dev"}, {`git init; commit 01`, "0.6.0-dev"}, {`git tag v0.5.0`, "0.5.0"}, {`touch file`, "0.6.0-dev"}, {`commit 02`, "0.6.0-dev"},
	} {
		inRepository(t, tree, step[0])
		equal(t, sh(t, `cd "$1"; go build -buildvcs=auto -o "$2/program"; "$2/program"`, tree, t.TempDir()), step[1])
	}
}

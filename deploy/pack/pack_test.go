package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

func noEnvironment(string) string { return "" }

func TestVersionsRiseWithTheHistory(t *testing.T) {
	built(t) // needs git and dpkg
	tree := t.TempDir()
	previous := firstRelease
	for _, step := range []struct{ script, want string }{
		{`git init; commit 01`, "0.0.0-20300101000000-HASH"},
		{`touch file`, "0.0.0-20300101000000-HASH.dirty"},
		{`commit 02; git tag nightly; git tag v7`, "0.0.0-20300102000000-HASH"},
		{`git tag v1.0.0-rc.9`, "1.0.0-rc.9"},
		{`commit 03`, "1.0.0-rc.9.0.20300103000000-HASH"},
		{`git tag v1.0.0-rc.10`, "1.0.0-rc.10"},
		{`git tag v1.0.0`, "1.0.0"},
		{`echo >file`, "1.0.1-0.20300103000000-HASH.dirty"},
		{`commit 04`, "1.0.1-0.20300104000000-HASH"},
		{`git tag v1.0.1-alpha`, "1.0.1-alpha"},
	} {
		sh(t, `cd "$1"; export GIT_CONFIG_GLOBAL=/dev/null
			commit() {
				git add .
				GIT_COMMITTER_DATE=2030-01-$1T02:00:00+02:00 git -c user.name=test -c user.email= commit --allow-empty -m change
			}
			`+step.script, tree)
		id, err := identify(tree, noEnvironment)
		check(t, err)
		equal(t, id.version, strings.Replace(step.want, "HASH", id.commit[:12], 1))
		sh(t, `dpkg --validate-version $2; dpkg --compare-versions $1 lt $2`, previous.debianVersion(), id.debianVersion())
		previous = id
	}

	// An unpacked source does not take the version of a repository around it.
	unpacked := filepath.Join(tree, "unpacked")
	check(t, os.Mkdir(unpacked, 0o700))
	id, err := identify(unpacked, noEnvironment)
	check(t, err)
	equal(t, id.version, "0.0.0-devel")
	sh(t, `dpkg --compare-versions $1 lt $2; dpkg --compare-versions $2 lt 0.0.1~alpha`, firstRelease.debianVersion(), id.debianVersion())
}

func TestBadSettingsAreRefusedByName(t *testing.T) {
	for _, setting := range []string{
		"VERSION=latest", "VERSION=v", "VERSION=1.2", "VERSION=1.2.3+build", "VERSION=1.2.3~rc1", "VERSION=../1.2.3",
		"VERSION=1.2.3-" + strings.Repeat("a", longestVersion), "SOURCE_DATE_EPOCH=yesterday", "SOURCE_DATE_EPOCH=-1",
	} {
		name, value, _ := strings.Cut(setting, "=")
		_, err := identify(t.TempDir(), func(asked string) string { return map[string]string{name: value}[asked] })
		if err == nil || !strings.HasPrefix(err.Error(), name) {
			t.Errorf("%s: got %v", setting, err)
		}
	}
	for _, list := range []string{"", "x86_64", "amd64 386"} {
		if _, err := parseArches(list); err == nil {
			t.Errorf("ARCHES=%q is accepted", list)
		}
	}
	if _, err := parseDesktops("darwin/arm64 macos"); err == nil {
		t.Error("DESKTOPS=macos is accepted")
	}
}

func TestABuildReplacesOnlyThePreviousBuild(t *testing.T) {
	out := t.TempDir()
	sh(t, `touch "$1/cloakroom_notes"`, out)
	check(t, publish(out, map[string][]byte{"cloakroom_1": nil, "cloakroom-client-1.tgz": nil}))
	check(t, publish(out, map[string][]byte{"cloakroom_2": nil}))
	sh(t, `echo '00  photo' >>"$1/SHA256SUMS"`, out)
	if publish(out, nil) == nil {
		t.Error("the checksums of other files were overwritten")
	}
	equal(t, sh(t, `LC_ALL=C ls "$1"`, out), "SHA256SUMS\ncloakroom_2\ncloakroom_notes")
}

func TestExamplesArePackedWithoutTestsAndSecrets(t *testing.T) {
	tree := fstest.MapFS{}
	for _, pattern := range firstPages {
		tree[strings.Replace(pattern, "*", "page", 1)] = &fstest.MapFile{}
	}
	for _, name := range []string{"compose.yaml", "compose_test.go", "testdata/schema.json", "init/share-1", "join.token", ".env"} {
		tree["deploy/compose/"+name] = &fstest.MapFile{}
	}
	m := manual{pages: folder{}, examples: folder{}}
	check(t, m.read(tree))
	equal(t, strings.Join(m.examples.names(), " "), "compose/compose.yaml")
}

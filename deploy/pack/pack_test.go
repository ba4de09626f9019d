package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

func TestBadSettingsAreRefusedByName(t *testing.T) {
	for _, setting := range []string{
		"VERSION=latest", "VERSION=v", "VERSION=1.2", "VERSION=1.2.3+build", "VERSION=1.2.3~rc1", "VERSION=../1.2.3",
		"VERSION=1.2.3-" + strings.Repeat("a", longestVersion), "SOURCE_DATE_EPOCH=yesterday", "SOURCE_DATE_EPOCH=-1",
	} {
		name, value, _ := strings.Cut(setting, "=")
		_, err := identify(treeWithVersion(t, "0.6.0-dev"), func(asked string) string { return map[string]string{name: value}[asked] })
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

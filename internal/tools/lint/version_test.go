package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// npm and pip read the manifests as they are when they install a client from git.
func TestTheManifestsHaveTheProjectsVersion(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(root, name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	want := strings.TrimSpace(read("node/VERSION"))
	if !regexp.MustCompile(`^\d+\.\d+\.\d+(-dev|-rc\.\d+)?$`).MatchString(want) {
		t.Errorf("node/VERSION holds %q, want a version like 1.2.3, 1.2.3-dev or 1.2.3-rc.1", want)
	}
	stated := regexp.MustCompile(`(?m)^(?:  "version":|version =) "(.*)"`)
	for _, name := range []string{"package.json", "client/js/package.json", "client/python/pyproject.toml"} {
		if got := stated.FindAllStringSubmatch(read(name), -1); len(got) != 1 || got[0][1] != want {
			t.Errorf("%s has %q, want the version %s of node/VERSION", name, got, want)
		}
	}
}

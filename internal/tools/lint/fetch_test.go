package lint

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/mod/zip"
)

// The go command packs a module into a zip file when it fetches it. One name that
// Windows reserves, such as nul, or two that differ only in case, make that fail.
func TestTheGoCommandCanFetchTheTree(t *testing.T) {
	files, err := zip.CheckDir(root)
	if len(files.Valid) == 0 {
		t.Fatal(err)
	}
	for _, file := range files.Invalid {
		name := filepath.ToSlash(strings.TrimPrefix(file.Path, root))
		if !slices.ContainsFunc(strings.Split(name, "/"), func(folder string) bool { return skipped[folder] }) {
			t.Error(file)
		}
	}
}

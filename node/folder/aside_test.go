package folder

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/cluster/disk"
	"cloakroom/internal/test/golden"
)

// The golden file lists the files of a log that release 0.10.0 set aside. Package wal pins their contents.
func TestALogThatRelease0100SetAsideIsRecognised(t *testing.T) {
	dir := t.TempDir()
	for name := range strings.FieldsSeq(string(golden.Read(t, "testdata/aside-1.golden"))) {
		if !ownPath(name) {
			t.Errorf("%s counts as unknown", name)
		}
		path := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if !HasLogs(disk.OS(), dir) {
		t.Error("the log is not found")
	}
}

package server

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
)

// renamingFolder renames a file or folder just before it is opened.
type renamingFolder struct{ dir, from, to string }

func (f renamingFolder) Open(name string) (fs.File, error) {
	if name == f.from {
		if err := os.Rename(filepath.Join(f.dir, f.from), filepath.Join(f.dir, f.to)); err != nil {
			return nil, err
		}
	}
	return os.DirFS(f.dir).Open(name)
}

func TestReadFilesFindsAFileThatIsRenamedMeanwhile(t *testing.T) {
	for _, test := range []struct{ from, to, want string }{
		{"data/members.tmp", "data/members", "data/members"},
		{"data", "archive", "archive/members.tmp"},
	} {
		dir := t.TempDir()
		Must(t, os.Mkdir(filepath.Join(dir, "data"), 0o700))
		Must(t, os.WriteFile(filepath.Join(dir, "data", "members.tmp"), []byte("n1"), 0o600))

		files := ReadFiles(t, renamingFolder{dir, test.from, test.to})
		data, err := files.ReadFile(test.want)
		if err != nil || string(data) != "n1" || len(files) != 1 {
			t.Errorf("after renaming %s: got %d files, and %q in %s: %v", test.from, len(files), data, test.want, err)
		}
	}
}

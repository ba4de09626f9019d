package wal

import (
	"errors"
	"io/fs"
	"path/filepath"
	"testing"

	"cloakroom/cluster/disk"
)

func TestOtherFilesAreNeitherDamageNorRemoved(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, s.StoreLogs(entries(1, 3, 1)))
	must(t, snap(t, s, 2, 1))
	must(t, s.Close())
	s = opened(t, fsys)
	want := holding(t, s)
	must(t, s.Close())
	strays := []string{".keep", "._" + segmentName(1), "old.snap", "notes.tmp/a.txt"}
	for _, name := range strays {
		must(t, fsys.MkdirAll(filepath.Dir(filepath.Join(testDir, name))))
		must(t, disk.Replace(fsys, filepath.Join(testDir, name), nil))
	}
	s = opened(t, fsys)
	if got := holding(t, s); got != want {
		t.Errorf("the store holds\n%swant\n%s", got, want)
	}
	must(t, s.Close())

	const kept = testDir + ".other-files-1"
	must(t, Remove(fsys, testDir))
	if _, err := fsys.Stat(testDir); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the folder is not gone: %v", err)
	}
	for _, name := range strays {
		if _, err := fsys.Stat(filepath.Join(kept, name)); err != nil {
			t.Errorf("%s is not kept: %v", name, err)
		}
	}
	if left, err := fsys.ReadDir(kept); err != nil || len(left) != len(strays) {
		t.Errorf("%d files are left, want only the other %d: %v", len(left), len(strays), err)
	}
}

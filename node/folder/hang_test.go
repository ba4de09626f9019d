package folder

import (
	"path/filepath"
	"testing"

	"cloakroom/cluster/disk"
)

// watchedFS calls before in front of each new file.
type watchedFS struct {
	disk.FS
	before func()
}

func (w watchedFS) Create(name string) (disk.File, error) {
	w.before()
	return w.FS.Create(name)
}

// Each request that needed node.json used to wait for as long as a write of it hung.
func TestReadingTheNodeDoesNotBlockDuringAWriteOfItsFile(t *testing.T) {
	f := create(t, filepath.Join(t.TempDir(), "data"), testNode())
	defer f.Close()
	var during string
	f.fs = watchedFS{f.fs, func() { during = f.Node().Name }}
	if err := f.Update(func(*Node) {}); err != nil {
		t.Fatal(err)
	}
	if want := testNode().Name; during != want {
		t.Errorf("got %q during the write, want %q", during, want)
	}
}

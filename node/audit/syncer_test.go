package audit

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// lossyFile is a page cache whose first fsync fails. The real file stands for the disk.
type lossyFile struct {
	*os.File
	cached string
	onDisk int64
	failed bool
}

func (l *lossyFile) ReadAt(p []byte, at int64) (int, error) {
	return strings.NewReader(l.cached).ReadAt(p, at)
}

func (l *lossyFile) Sync() error {
	if l.failed {
		return nil
	}
	l.failed = true
	_, _ = l.Truncate(l.onDisk), l.Truncate(int64(len(l.cached)))
	return syscall.EIO
}

func TestLinesAreWrittenAgainAfterAFailedSync(t *testing.T) {
	for name, next := range map[string]func(File) error{"sync": File.Sync, "close": File.Close} {
		path := filepath.Join(t.TempDir(), "audit.log")
		f, _, err := OpenFile(path)
		if err != nil {
			t.Fatal(err)
		}
		defer f.Close()
		if _, err := f.Write([]byte("one\n")); err != nil || f.Sync() != nil {
			t.Fatal("the first line failed")
		}
		d := f.(*diskFile)
		d.syncer.file = &lossyFile{File: d.f, cached: "one\ntwo\n", onDisk: 4}
		if _, err := f.Write([]byte("two\n")); err != nil || f.Sync() == nil || next(f) != nil {
			t.Fatal("want exactly one failure, of the fsync")
		}
		if got, _ := os.ReadFile(path); string(got) != "one\ntwo\n" {
			t.Errorf("after %s, the disk has %q", name, got)
		}
	}
}

package disk

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"syscall"
	"testing"
)

// A child process has a copy of every descriptor between its fork and its exec.
func TestCloseEndsALockThatAChildStillShares(t *testing.T) {
	path := filepath.Join(t.TempDir(), "lock")
	first, err := OS().Lock(path)
	if err != nil {
		t.Fatal(err)
	}
	copied, err := syscall.Dup(int(first.(interface{ Fd() uintptr }).Fd()))
	if err != nil {
		t.Fatal(err)
	}
	defer syscall.Close(copied)
	first.Close()
	second, err := OS().Lock(path)
	if err != nil {
		t.Fatal(err)
	}
	second.Close()
}

func TestSyncReportsTheKernelsError(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if err := (osFile{w}).Sync(); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("sync of a pipe: %v", err)
	}
	w.Close()
	if err := (osFile{w}).Sync(); err == nil {
		t.Error("sync of a closed file succeeded")
	}
}

// The garbage collector scans the stack of a goroutine that is blocked in Sync.
func TestSyncsRunBesideTheCollector(t *testing.T) {
	f, err := OS().Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var all sync.WaitGroup
	for i := range 16 {
		all.Go(func() {
			_, err := f.WriteAt([]byte{1}, int64(i))
			if err := errors.Join(err, f.Sync()); err != nil {
				t.Error(err)
			}
			runtime.GC()
		})
	}
	all.Wait()
}

package disk

import (
	"errors"
	"os"
	"path/filepath"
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
	if err := (osFile{w}).SyncData(); !errors.Is(err, syscall.EINVAL) {
		t.Errorf("sync of a pipe: %v", err)
	}
	w.Close()
	if err := (osFile{w}).SyncData(); err == nil {
		t.Error("sync of a closed file succeeded")
	}
}

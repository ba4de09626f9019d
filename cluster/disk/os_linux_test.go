package disk

import (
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

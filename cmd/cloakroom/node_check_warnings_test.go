package main

import (
	"path/filepath"
	"strings"
	"testing"
)

// A folder that is not there yet is made on the disk that is looked at.
func TestWarningOfANearlyFullDisk(t *testing.T) {
	dir := t.TempDir()
	for _, free := range []uint64{0, 255 << 20, 256 << 20, 1 << 40} {
		looked := ""
		text := lowDiskWarning(filepath.Join(dir, "not", "there"), func(folder string) (uint64, error) { looked = folder; return free, nil })
		if warns := strings.Contains(text, "are free in "+dir+":"); looked != dir || warns != (free < 256<<20) {
			t.Errorf("%d free: %q, looked at %s", free, text, looked)
		}
	}
}

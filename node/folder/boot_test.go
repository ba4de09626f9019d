package folder

import (
	"path/filepath"
	"strings"
	"testing"

	"cloakroom/cluster/disk"
	"cloakroom/cluster/wal"
)

// A start may fail after it wrote its boot number to a log. That log must not refuse the next start.
func TestLatestBootReadsTheBootNumberFromTheShardLogs(t *testing.T) {
	f, err := Create(disk.OS(), t.TempDir(), Node{Name: "n1", Boot: 9, DirectoryBoot: 4})
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if got := f.latestBoot(); got != 0 {
		t.Errorf("without logs: %d", got)
	}
	if err := disk.OS().MkdirAll(f.ShardsDir()); err != nil {
		t.Fatal(err)
	}
	log, err := wal.Create(wal.Config{FS: disk.OS(), Dir: filepath.Join(f.ShardsDir(), "r-"+strings.Repeat("1", 32)), Boot: 7,
		Identity: wal.Identity{Group: "shard 1", Generation: 1, ID: "r-1", Addr: "at-1"},
		Check:    func(uint64, []byte) error { return nil }})
	if err != nil {
		t.Fatal(err)
	}
	if err := log.Close(); err != nil {
		t.Fatal(err)
	}
	if got := f.latestBoot(); got != 7 {
		t.Errorf("the log knows start 7, got %d", got)
	}
}

package replica

import (
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/cluster/disk/disktest"
)

// A disk without space for a snapshot is not filled by a new attempt for each entry. The remaining space is for urgent entries.
func TestASnapshotWithoutRoomIsNotTriedForEachEntry(t *testing.T) {
	synctest.Test(t, snapshotWithoutRoom)
}

func snapshotWithoutRoom(t *testing.T) {
	d := newDurable(t, func(c *Config) { c.LogBudget = 256 << 10 }, "a")
	a := d.peers["a"]
	for a.Status().LogBytes < 180<<10 {
		d.write(a, 1000)
	}
	tries := make(chan struct{}, 1000)
	d.disks["a"].Before(func(op disktest.Op) error {
		if !strings.Contains(op.Path, ".snap") {
			return nil
		}
		if op.Kind == disktest.Create {
			tries <- struct{}{}
			return nil
		}
		if op.Kind == disktest.Write {
			return syscall.ENOSPC
		}
		return nil
	})
	for a.Status().LogBytes < 200<<10 {
		d.write(a, 1000)
	}
	d.await("a snapshot was tried", func() bool { return len(tries) > 0 })
	before := len(tries)
	for range 40 {
		d.write(a, 100)
		<-time.After(10 * time.Millisecond) // as they come
	}
	if n := len(tries) - before; n > 5 {
		t.Errorf("%d snapshots were begun for 40 small entries", n)
	}
	d.disks["a"].Before(nil)
}

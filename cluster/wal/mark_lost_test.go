package wal

import (
	"syscall"
	"testing"

	"cloakroom/cluster/disk/disktest"
)

// A snapshot is installed over a log that does not connect to it, and the mark's fsync fails while the log is emptied. The store is
// reopened and empties the log, and then the power fails. The replica must keep its identity, because nothing acknowledged is lost.
func TestOpenSucceedsAfterAFailedFsyncWhileEmptyingTheLogAndAPowerCut(t *testing.T) {
	fsys := newFS(t)
	s := made(t, fsys)
	must(t, s.StoreLogs(entries(1, 40, 1)))
	must(t, s.mark.flush())
	must(t, snap(t, s, 20, 2)) // of a later term: entries 20 to 40 were never committed
	failing(fsys, disktest.Sync, syscall.EIO)
	if err := s.DeleteRange(1, 40); err == nil {
		t.Fatal("emptied")
	}
	fsys.Before(nil)
	s.Close()
	must(t, opened(t, fsys).Close()) // which empties the log
	again, err := Open(config(fsys.Crash(len(fsys.Ops()), disktest.Nothing())))
	if err != nil {
		t.Fatal(err)
	}
	must(t, again.Close())
}

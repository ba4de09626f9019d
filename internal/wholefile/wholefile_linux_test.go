package wholefile

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

// cached returns the bytes of a file in the page cache, and how many of them are not on disk yet.
func cached(t *testing.T, fd uintptr) (all, dirty int) {
	t.Helper()
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(fd), &fs); err != nil || fs.Type == unix.TMPFS_MAGIC {
		t.Skip("the temporary folder is not on a disk")
	}
	var stat unix.Cachestat_t
	if err := unix.Cachestat(uint(fd), new(unix.CachestatRange), &stat, 0); err != nil {
		t.Skip("cachestat needs Linux 6.5:", err)
	}
	return int(stat.Cache) * os.Getpagesize(), int(stat.Dirty) * os.Getpagesize()
}

// A node on the same disk denies requests while its audit log waits for the fsync of a whole backup.
func TestALargeFileIsSyncedInPiecesAndReadFromTheDisk(t *testing.T) {
	t.Chdir(t.TempDir())
	f := must(Create("a"))
	defer f.Discard()
	const size = 12 << 20
	piece := make([]byte, 1<<20)
	for range size / len(piece) {
		must(f.Write(piece))
		if _, dirty := cached(t, f.Fd()); dirty > size/2 {
			t.Errorf("%d bytes wait for an fsync", dirty)
			break
		}
	}
	if err := f.Commit(); err != nil {
		t.Fatal(err)
	}
	again := must(os.Open("a"))
	defer again.Close()
	if all, _ := cached(t, again.Fd()); all > size/2 { // the kernel may keep pages that are busy
		t.Errorf("a reader would get %d bytes from memory", all)
	}
}

package audit_test

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"cloakroom/node/audit"
)

// The builder used to allocate many times the size of the index, which grew a node by a third.
func TestBuildingTheIndexLeavesLittleGarbage(t *testing.T) {
	l := newIndexedLog(t, 1<<20)
	file, _, err := audit.OpenRotating(filepath.Join(l.files.Dir, "log"), audit.Rotation{})
	l.must(err)
	s := newShop(t, rand.New(rand.NewPCG(1, 0)), file)
	for i := range 3600 {
		s.call(time.Minute, i%3*50, 100_000)
	}
	l.must(s.reads.Write(t.Context(), sampleRead(), ids(1))) // waits for the disk

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	paths := l.update()
	runtime.ReadMemStats(&after)
	if len(paths) < 4 {
		t.Fatalf("got %d sections, want at least 4", len(paths))
	}
	section, err := os.Stat(paths[0])
	l.must(err)
	const buffers = 3 << 20 // for reading, compressing and writing
	if got, most := after.TotalAlloc-before.TotalAlloc, uint64(2*section.Size()+buffers); got > most {
		t.Errorf("allocated %d KiB for %d sections, want at most %d", got>>10, len(paths), most>>10)
	}
}

//go:build !race

package securemem

import (
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Computing a cell's address must not read its chunk, or a look-up would stall before it can prefetch. Here a read would fault. A
// build for the race detector keeps that read.
func TestSlabBytesReturnsACellWithoutReadingItsMemory(t *testing.T) {
	if testing.CoverMode() != "" {
		t.Skip("with coverage, the compiler adds a nil check that reads the chunk")
	}
	mem, err := unix.Mmap(-1, 0, chunkBytes, unix.PROT_NONE, unix.MAP_PRIVATE|unix.MAP_ANON)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Munmap(mem)
	s := Slab{table: []row{{base: unsafe.Pointer(&mem[0]), size: minCell}}}
	if &s.Bytes(1)[0] != &mem[minCell] {
		t.Error("the cell is at the wrong address")
	}
}

package prefetch

import "testing"

func TestHintsChangeNothingAndAllocateNothing(t *testing.T) {
	Line[byte](nil)
	Bytes(nil)
	allocations := testing.AllocsPerRun(1, func() {
		var b [300]byte
		for i := range b {
			Line(&b[i])
			Bytes(b[:i])
			Bytes(b[i:])
		}
		if b != [len(b)]byte{} {
			t.Error("a hint changed memory")
		}
	})
	if allocations != 0 {
		t.Errorf("got %v allocations, want none", allocations)
	}
}

package jsonscan

import "testing"

// A small change can make the compiler move Check's names to the heap.
func TestCheckDoesNotAllocate(t *testing.T) {
	text := []byte(`{"a":[1,{"b\n":null}],"c":"é"}`)
	if n := testing.AllocsPerRun(10, func() {
		if got := Check(text); got != Valid {
			t.Fatalf("got verdict %d, want Valid", got)
		}
	}); n != 0 {
		t.Errorf("got %v allocations, want 0", n)
	}
}

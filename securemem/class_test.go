package securemem

import "testing"

// TestSizeClassesWasteAtMostAnEighthOfACell walks every size there is.
func TestSizeClassesWasteAtMostAnEighthOfACell(t *testing.T) {
	sizes := map[int]int{} // :: class → cell size
	for n := 1; n <= sharedCells; n++ {
		class, size := classOf(n)
		if class < 0 || class >= classes || size < n {
			t.Fatalf("%d bytes: class %d with cells of %d", n, class, size)
		}
		waste := size - n
		if n >= minCell && n <= exactCells && waste != 0 {
			t.Errorf("%d bytes waste %d", n, waste)
		}
		if n > exactCells && waste*8 > size {
			t.Errorf("%d bytes in %d: waste above 12.5 %%", n, size)
		}
		if known, ok := sizes[class]; ok && known != size {
			t.Errorf("class %d has cells of %d and %d bytes", class, known, size)
		}
		sizes[class] = size
	}
	if len(sizes) != classes {
		t.Errorf("%d classes are in use, %d are declared", len(sizes), classes)
	}
	if chunkBytes/minCell > cellMask+1 {
		t.Error("a chunk has more cells than a Ref can name")
	}
}

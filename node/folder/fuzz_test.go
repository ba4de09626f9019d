package folder

import (
	"bytes"
	"path/filepath"
	"testing"

	"cloakroom/internal/test/golden"
)

func TestEveryFormatOfTheNodeFileMatchesItsGoldenFile(t *testing.T) {
	compareGolden(t, 1, "node-1.golden")
	compareGolden(t, 2, "node-2.golden")
	compareGolden(t, 3, "node-3.golden")
	compareGolden(t, 4, "node-4.golden")
	compareGolden(t, 5, "node-5.golden")
	compareGolden(t, 6, "node-6.golden")
	compareGolden(t, 7, "node-7.golden")
	compareGolden(t, 8, "node-8.golden")
	compareGolden(t, 9, "node-9.golden")
	compareGolden(t, 10, "node-10.golden")
	compareGolden(t, 11, "node-11.golden")
}

func compareGolden(t *testing.T, format int, name string) {
	t.Helper()
	node := testNode()
	node.Format = format
	path := filepath.Join("testdata", name)
	want := encoded(t, &node)
	golden.Check(t, path, want)
	var read Node
	if err := read.decode(want); err != nil || !bytes.Equal(encoded(t, &read), want) {
		t.Errorf("%s is read as %+v, %v", name, read, err)
	}
}

func FuzzNode(f *testing.F) {
	f.Fuzz(func(t *testing.T, data []byte) {
		var n Node
		if n.decode(data) != nil {
			return
		}
		first, err := n.encode()
		if err != nil {
			return // it grew too large
		}
		var again Node
		if err := again.decode(first); err != nil {
			t.Fatalf("its own words are refused: %v", err)
		}
		if second, err := again.encode(); err != nil || !bytes.Equal(first, second) {
			t.Errorf("%s became %s, %v", first, second, err)
		}
	})
}

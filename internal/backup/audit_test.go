package backup

import (
	"path/filepath"
	"testing"
)

func TestParsePieceReadsEveryFieldOfTheFileName(t *testing.T) {
	const name = "n1.eu.1798000000.0123456789abcdef0123456789abcdefz.1.2.100-250.0123456789abcdef.snap"
	want := Piece{"n1.eu", 1798000000, "0123456789abcdef0123456789abcdefz", 1, 2, 100, 250, "0123456789abcdef"}
	if got, ok := ParsePiece(name); !ok || got != want {
		t.Errorf("got %+v, %v", got, ok)
	}
}

func FuzzParsePiece(f *testing.F) {
	f.Fuzz(func(t *testing.T, name string) {
		if p, ok := ParsePiece(name); ok && (p.Name() != name || filepath.Base(name) != name || !filepath.IsLocal(p.Node) || p.From < 0) {
			t.Errorf("accepted %+v", p)
		}
	})
}

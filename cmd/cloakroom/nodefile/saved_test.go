package nodefile

import (
	"fmt"
	"strings"
	"testing"
)

func TestFileAsEditorsSaveIt(t *testing.T) {
	const text = "node:\n  # a comment\n  name: n1\n  data: folder\n  wrong: 1\n"
	faults := func(text string) string {
		_, err := Parse("node.yaml", []byte(text))
		return fmt.Sprint(err.(Faults).Lines())
	}
	for _, saved := range []string{"\ufeff" + text, strings.ReplaceAll(text, "\n", "\r\n"), "\xff\xfe" + strings.ReplaceAll(text, "", "\x00")[1:]} {
		if got, want := faults(saved), faults(text); got != want {
			t.Errorf("%q: got %s, want %s", saved, got, want)
		}
	}
	for _, saved := range []string{"node:\n\tname: n1\n", "node:\n  name:\u00a0n1\n  data: folder\n"} {
		if got := faults(saved); !strings.Contains(got, "line 2: has a tab or") || strings.Contains(got, "missing") {
			t.Errorf("%q: got %s", saved, got)
		}
	}
	if got := faults(strings.Replace(text, "folder", "f\xf6lder", 1)); !strings.Contains(got, "not UTF-8") {
		t.Errorf("a path in Windows-1252: got %s", got)
	}
}

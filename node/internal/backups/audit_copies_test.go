package backups

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"cloakroom/node/audit"
)

// entries returns lines with the numbers from first to last. Nothing here checks their hashes.
func entries(first, last int) string {
	var text strings.Builder
	for seq := first; seq <= last; seq++ {
		fmt.Fprintf(&text, `{"v":2,"time":"2026-01-02T03:04:05.000000Z","seq":%d,"hash":"%s"}`+"\n",
			seq, strings.Repeat(fmt.Sprint(seq), 64))
	}
	return text.String()
}

func TestARestoreKeepsSavedAuditFilesUpToTheLastOneWithLostEntries(t *testing.T) {
	for name, test := range map[string]struct{ own, want []string }{
		"all have survived":     {[]string{entries(1, 2), entries(3, 5)}, nil},
		"the last is shorter":   {[]string{entries(1, 2), entries(3, 3)}, []string{"a", "b"}},
		"the last is missing":   {[]string{entries(1, 2)}, []string{"a", "b"}},
		"the first was trimmed": {[]string{entries(3, 4)}, []string{"a"}},
	} {
		w := &logWriter{dir: t.TempDir(), written: map[string]bool{}}
		own := audit.FileSet{Dir: t.TempDir(), Live: "log"}
		failures := []error{w.append("n1", "a", []byte(entries(1, 2))), w.append("n1", "b", []byte(entries(3, 4)))}
		for i, text := range test.own {
			failures = append(failures, os.WriteFile(filepath.Join(own.Dir, fmt.Sprint("log.", i)), []byte(text), 0o600))
		}
		failures = append(failures, w.dropSurvivors(t.Context(), own))
		if err := firstError(failures); err != nil {
			t.Fatal(err)
		}
		if got := w.namesIn(filepath.Join(w.dir, "n1")); !slices.Equal(got, test.want) {
			t.Errorf("%s: got the files %v, want %v", name, got, test.want)
		}
	}
}

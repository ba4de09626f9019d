package lint

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rogpeppe/go-internal/txtar"
)

const root = "../../.."

func TestTheTreeKeepsTheRules(t *testing.T) {
	tree, err := Load(os.DirFS(root))
	if err != nil {
		t.Fatal(err)
	}
	for _, finding := range tree.Check(All()) {
		t.Error(finding)
	}
}

// TestEveryLintRuleReportsExactlyTheViolationsInItsSamples checks the bad trees under testdata. The comment of each
// archive lists what must be found in it, and nothing else may be.
func TestEveryLintRuleReportsExactlyTheViolationsInItsSamples(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.txtar")
	if err != nil || len(archives) == 0 {
		t.Fatal("no archives", err)
	}
	fired := map[string]bool{}
	for _, name := range archives {
		t.Run(strings.TrimSuffix(filepath.Base(name), ".txtar"), func(t *testing.T) {
			archive, err := txtar.ParseFile(name)
			if err != nil {
				t.Fatal(err)
			}
			files := fstest.MapFS{}
			for _, f := range archive.Files {
				files[f.Name] = &fstest.MapFile{Data: f.Data}
			}
			check(t, files, strings.TrimSpace(string(archive.Comment)), fired)
		})
	}
	t.Run("made here", func(t *testing.T) { checkMade(t, fired) })
	for _, rule := range All() {
		if !fired[rule.Name] {
			t.Errorf("no sample makes the rule %s fire", rule.Name)
		}
	}
}

// checkMade tests violations that are built at run time, because the linter would report them in a file of this tree.
func checkMade(t *testing.T, fired map[string]bool) {
	files := fstest.MapFS{
		"client/paths.md":  {Data: []byte("see\n/wo" + "rk/main and https://proxy.gol" + "ang.org\n")},
		"client/image.png": {Data: []byte("\x89PNG\x00 /wo" + "rk/ is in no text")},
		"bin/client.go":    {Data: []byte("not Go, not ours")},
	}
	want := "client/paths.md:2: machine: belongs to one machine: /wo" + "rk/\n" +
		"client/paths.md:2: machine: belongs to one machine: proxy.gol" + "ang.org"
	check(t, files, want, fired)
}

func check(t *testing.T, files fstest.MapFS, want string, fired map[string]bool) {
	t.Helper()
	tree, err := Load(files)
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, finding := range tree.Check(All()) {
		lines = append(lines, finding.String())
		fired[finding.Rule] = true
	}
	if got := strings.Join(lines, "\n"); got != want {
		t.Errorf("got\n%s\n\nwant\n%s", got, want)
	}
}

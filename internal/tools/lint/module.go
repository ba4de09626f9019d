package lint

import (
	"fmt"
	"path"
	"strings"
)

// required is one line of a go.mod.
type required struct {
	path    string
	comment string // the text after the //
	line    int
}

func (r required) indirect() bool { return strings.HasPrefix(r.comment, "indirect") }

// moduleReason checks each go.mod: an imported module is not marked indirect, and a direct
// requirement is imported and has a comment with its reason.
func moduleReason(t *Tree, report func(string, int, string)) {
	for _, f := range t.Files {
		if path.Base(f.Path) == "go.mod" && !strings.Contains(f.Path, "testdata/") {
			t.checkRequired(f, report)
		}
	}
}

func (t *Tree) checkRequired(mod *File, report func(string, int, string)) {
	imported := t.importedFrom(mod.Path)
	for _, r := range parseRequired(mod.Text) {
		user := imported(r.path)
		switch {
		case user == "" && !r.indirect():
			report(mod.Path, r.line, r.path+" is imported by nobody")
		case user != "" && r.indirect():
			report(mod.Path, r.line, fmt.Sprintf("%s is marked indirect, but %s imports it", r.path, user))
		case user != "" && r.comment == "":
			report(mod.Path, r.line, r.path+" has no reason")
		}
	}
}

// goModOf returns the path of the go.mod that a file belongs to.
func (t *Tree) goModOf(f *File) string {
	dir := path.Dir(f.Path)
	for dir != "." && !t.paths[dir+"/go.mod"] {
		dir = path.Dir(dir)
	}
	return path.Join(dir, "go.mod")
}

// importedFrom returns a func that names a file of goMod that imports the module,
// "" if none does.
func (t *Tree) importedFrom(goMod string) func(module string) string {
	users := map[string]string{}
	for _, f := range t.goFiles(true) {
		if t.goModOf(f) != goMod {
			continue
		}
		for _, spec := range f.AST.Imports {
			users[importPath(spec)] = f.Path
		}
	}
	return func(module string) string {
		for imported, user := range users {
			// golang.org/x/sys/unix belongs to golang.org/x/sys, but a/v2 does not belong to a.
			rest, of := strings.CutPrefix(imported, module)
			if of && (rest == "" || rest[0] == '/' && !versionElement(rest)) {
				return user
			}
		}
		return ""
	}
}

// versionElement says whether rest begins with a major version such as /v2.
func versionElement(rest string) bool {
	first, _, _ := strings.Cut(rest[1:], "/")
	return len(first) > 1 && first[0] == 'v' && strings.Trim(first[1:], "0123456789") == ""
}

func parseRequired(text string) []required {
	var list []required
	inBlock := false
	for i, line := range strings.Split(text, "\n") {
		body, comment, _ := strings.Cut(line, "//")
		words := strings.Fields(body)
		switch {
		case len(words) == 2 && words[0] == "require" && words[1] == "(":
			inBlock = true
			continue
		case len(words) == 1 && words[0] == ")":
			inBlock = false
			continue
		case len(words) == 3 && words[0] == "require":
			words = words[1:]
		case !inBlock || len(words) != 2:
			continue
		}
		list = append(list, required{path: words[0], comment: strings.TrimSpace(comment), line: i + 1})
	}
	return list
}

package lint

import (
	"fmt"
	"path"
	"strings"

	"golang.org/x/mod/modfile"
)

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
	parsed, err := modfile.Parse(mod.Path, []byte(mod.Text), nil)
	if err != nil {
		report(mod.Path, 0, err.Error())
		return
	}
	imported := t.importedFrom(mod.Path)
	for _, r := range parsed.Require {
		name, line := r.Mod.Path, r.Syntax.Start.Line
		switch user := imported(name); {
		case user == "" && !r.Indirect:
			report(mod.Path, line, name+" is imported by nobody")
		case user != "" && r.Indirect:
			report(mod.Path, line, fmt.Sprintf("%s is marked indirect, but %s imports it", name, user))
		case user != "" && (len(r.Syntax.Suffix) == 0 || r.Syntax.Suffix[0].Token == "//"):
			report(mod.Path, line, name+" has no reason")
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

package lint

import (
	"cmp"
	"go/ast"
	"go/types"
	"path"
	"regexp"
	"strings"
)

var (
	// mayHashDirectly matches the packages that see only ciphertext, and those that do not promise to guard their memory.
	mayHashDirectly = regexp.MustCompile(`^(cluster|snapshot|internal/(backup|sysapi|test|tools)|client|gateway|bench|deploy|examples|cmd/internal/importer|cmd/cloakroom/internal/backupstore)(/|$)`)
	hashPackage     = regexp.MustCompile(`crypto/(sha\d+|md5|blake2.)"$`)
	hashReason      = regexp.MustCompile(`// (not secret|wiped): `)
)

// secretHash reports a hash that could leave the end of a secret on the heap.
func secretHash(t *Tree, report func(string, int, string)) {
	for _, f := range t.goFiles(false) {
		for _, spec := range f.AST.Imports {
			match := hashPackage.FindStringSubmatch(spec.Path.Value)
			if match == nil || mayHashDirectly.MatchString(f.Package) {
				continue
			}
			use := regexp.MustCompile(`^` + cmp.Or(spec.Name, ast.NewIdent(match[1])).Name + `\.(New|Sum)`)
			for n := range ast.Preorder(f.AST) {
				if s, ok := n.(*ast.SelectorExpr); ok && use.MatchString(types.ExprString(s)) && !hashReason.MatchString(strings.Split(f.Text, "\n")[t.line(s)-1]) {
					report(f.Path, t.line(s), `use securemem.SHA256, or end the line with a comment that begins with "not secret:" or "wiped:"`)
				}
			}
		}
	}
}

func seedCorpus(t *Tree, report func(string, int, string)) {
	for _, f := range t.goFiles(true) {
		for _, decl := range f.AST.Decls {
			fn, ok := decl.(*ast.FuncDecl)
			if !ok || !f.Test || fn.Recv != nil || !strings.HasPrefix(fn.Name.Name, "Fuzz") {
				continue
			}
			folder := path.Join(f.Package, "testdata", "fuzz", fn.Name.Name)
			if !t.holdsFiles(folder) {
				report(f.Path, t.line(fn), folder+" holds no seed")
			}
		}
	}
}

func (t *Tree) holdsFiles(folder string) bool {
	for name := range t.paths {
		if path.Dir(name) == folder {
			return true
		}
	}
	return false
}

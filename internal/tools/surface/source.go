package surface

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"slices"
	"strconv"
	"strings"
)

// Code is the parsed source code of the program.
type Code struct {
	files []*ast.File
	fset  *token.FileSet
}

// ReadSource reads all source files of the program. Tests that build the program or run the go
// command must call it too, because the test cache tracks only files that the test itself opens.
func ReadSource(root fs.FS) (*Code, error) {
	s := &Code{fset: token.NewFileSet()}
	err := fs.WalkDir(root, ".", func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && name != "." && (strings.HasPrefix(entry.Name(), ".") || entry.Name() == "testdata"):
			return fs.SkipDir
		case entry.IsDir() || strings.HasSuffix(name, "_test.go") || !strings.HasSuffix(name, ".go") && name != "go.mod" && name != "go.sum":
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if err != nil || !strings.HasSuffix(name, ".go") {
			return err
		}
		file, err := parser.ParseFile(s.fset, name, text, parser.SkipObjectResolution)
		s.files = append(s.files, file)
		return err
	})
	return s, err
}

// inPackage calls visit for every syntax node of the files in a folder.
func (s *Code) inPackage(dir string, visit func(ast.Node)) {
	for _, file := range s.files {
		name := s.fset.Position(file.Package).Filename
		if at := strings.LastIndexByte(name, '/'); at < 0 || name[:at] != dir {
			continue
		}
		ast.Inspect(file, func(node ast.Node) bool {
			visit(node)
			return true
		})
	}
}

// programFolders hold the commands and servers of the programs.
var programFolders = []string{"cmd/", "console/", "gateway/", "internal/ui/cli/", "internal/ui/connect/", "internal/nodefile/"}

// Environment lists the variables that the program reads.
func (s *Code) Environment() []string {
	lines := map[string]bool{}
	note := func(node ast.Node) {
		call, ok := node.(*ast.CallExpr)
		if !ok || len(call.Args) != 1 {
			return
		}
		if called, ok := call.Fun.(*ast.SelectorExpr); ok && (called.Sel.Name == "Getenv" || called.Sel.Name == "LookupEnv") {
			if name := text(call.Args[0]); name != "" {
				lines["environment "+name] = true
			}
		}
	}
	for _, file := range s.files {
		name := s.fset.Position(file.Package).Filename
		if slices.ContainsFunc(programFolders, func(folder string) bool { return strings.HasPrefix(name, folder) }) {
			for node := range ast.Preorder(file) {
				note(node)
			}
		}
	}
	return sorted(lines)
}

// MetricNames returns the names of the metrics that a package declares.
func (s *Code) MetricNames(dir string) []string {
	names := map[string]bool{}
	s.inPackage(dir, func(node ast.Node) {
		if literal, ok := node.(ast.Expr); ok && strings.HasPrefix(text(literal), "cloakroom_") {
			names[text(literal)] = true
		}
	})
	return sorted(names)
}

// text returns the value of a string literal, or "" for any other expression.
func text(e ast.Expr) string {
	literal, ok := e.(*ast.BasicLit)
	if !ok || literal.Kind != token.STRING {
		return ""
	}
	value, _ := strconv.Unquote(literal.Value)
	return value
}

package lint

import (
	"fmt"
	"go/ast"
	"path"
	"slices"
	"strings"
)

// mayStartGoroutines are the packages that may start goroutines. Each go statement says what stops it.
var mayStartGoroutines = []string{
	"securemem", "cluster/replica", "cluster/wal", "cluster/confirm", "cluster/peer", "cluster/gossip", "cluster",
	"cluster/internal/dirclient", "cluster/internal/network", "cluster/internal/reconcile", "cluster/internal/bootstrap",
	"node/audit", "node/audittrail", "node/api", "node/operator",
	"node/subjects/internal/scan", "node/subjects/internal/schema", "node/subjects/internal/store", "node/subjects/internal/write",
	"node", "node/admin", "node/internal/membership", "node/internal/seal",
	"internal/kdf", "client", "bench", "bench/load", "internal/test/server", "internal/test/dumptest", "internal/test/hosts", "internal/test/upuser",
	"cmd/cloakroom/internal/backupcmd", "cmd/cloakroom/internal/backupstore", "internal/cli", "internal/connect", "console", "cmd/cloakroom/internal/datacmd", "cmd/internal/daemon", "cmd/cloakroom/internal/dev",
}

func goStatement(t *Tree, report func(string, int, string)) {
	for _, f := range t.goFiles(false) {
		if _, helper := testedPackage(f.Package); helper || slices.Contains(mayStartGoroutines, f.Package) {
			continue
		}
		ast.Inspect(f.AST, func(node ast.Node) bool {
			if stmt, ok := node.(*ast.GoStmt); ok {
				report(f.Path, t.line(stmt), fmt.Sprintf("%q may not start goroutines", f.Package))
			}
			return true
		})
	}
}

// ifHeader reports an if statement whose header hides a change: it calls a function for its effect, or assigns to
// a field or an element. A call whose last result goes to a variable, such as err, is the usual form and allowed.
func ifHeader(t *Tree, report func(string, int, string)) {
	for _, f := range t.goFiles(false) {
		ast.Inspect(f.AST, func(n ast.Node) bool {
			var list []ast.Stmt
			switch n := n.(type) {
			case *ast.BlockStmt:
				list = n.List
			case *ast.CaseClause:
				list = n.Body
			}
			for _, stmt := range list {
				if s, ok := stmt.(*ast.IfStmt); ok && s.Init != nil && hidesChange(s.Init) {
					report(f.Path, t.line(s), "put the statement on its own line before the if")
				}
			}
			return true
		})
	}
}

func hidesChange(init ast.Stmt) bool {
	a, assigns := init.(*ast.AssignStmt)
	if !assigns {
		return true
	}
	isField := func(e ast.Expr) bool { _, variable := e.(*ast.Ident); return !variable }
	return slices.ContainsFunc(a.Lhs, isField) && (len(a.Rhs) > 1 || isField(a.Lhs[len(a.Lhs)-1]))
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

package lint

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

// levelText matches an expression whose value is a level, also inside a conversion or a sum.
var levelText = regexp.MustCompile(`^(u?int\d*\(|\(|\w+ [+-] )*([\w.]|\b\([^()]*\)|\[.*\])*([lL]evel|Features)(\([\w.]*\))?(\)| [+-] \w+)*$`)

// walkLevels calls visit for each node of a file. isLevel reports whether an expression there is a cluster level. It goes
// by names, and follows a level into a variable.
func walkLevels(f *File, visit func(n ast.Node, isLevel func(ast.Expr) bool)) {
	copies := map[string]bool{} // variables of the current function that hold a level
	isLevel := func(e ast.Expr) bool {
		s := types.ExprString(e)
		return copies[s] || levelText.MatchString(s)
	}
	for n := range ast.Preorder(f.AST) {
		switch n := n.(type) {
		case *ast.FuncDecl:
			clear(copies)
		case *ast.AssignStmt:
			for i, value := range n.Rhs {
				copies[types.ExprString(n.Lhs[i])] = isLevel(value)
			}
		}
		visit(n, isLevel)
	}
}

// levelNumber reports a cluster level that is compared with a number. Levels of reads and logs have typed constants, which
// are no numbers here.
func levelNumber(t *Tree, report func(string, int, string)) {
	numbers := map[string]bool{} // constants, as "package.name"
	for _, f := range t.goFiles(false) {
		for n := range ast.Preorder(f.AST) {
			if c, ok := n.(*ast.ValueSpec); ok && len(c.Values) > 0 && (c.Type == nil || types.ExprString(c.Type) == "uint32") {
				numbers[f.AST.Name.Name+"."+c.Names[0].Name] = isDigits(types.ExprString(c.Values[0])) && f.Package != "internal/feature"
			}
		}
	}
	for _, f := range t.goFiles(false) {
		isNumber := func(e ast.Expr) bool {
			s := types.ExprString(e)
			return isDigits(s) || numbers[s] || numbers[f.AST.Name.Name+"."+s]
		}
		walkLevels(f, func(n ast.Node, isLevel func(ast.Expr) bool) {
			var found bool
			switch n := n.(type) {
			case *ast.BinaryExpr:
				levelFirst := isLevel(n.X) && isNumber(n.Y)
				numberFirst := isNumber(n.X) && isLevel(n.Y)
				found = n.Op.Precedence() == token.EQL.Precedence() && (levelFirst || numberFirst)
			case *ast.SwitchStmt:
				found = n.Tag != nil && isLevel(n.Tag) && slices.ContainsFunc(n.Body.List, func(s ast.Stmt) bool { return slices.ContainsFunc(s.(*ast.CaseClause).List, isNumber) })
			case *ast.CallExpr:
				found = slices.Contains([]string{"min", "max", "cmp.Compare"}, types.ExprString(n.Fun)) &&
					slices.ContainsFunc(n.Args, isLevel) && slices.ContainsFunc(n.Args, isNumber)
			}
			if found {
				report(f.Path, t.line(n), "name the feature in internal/feature, and ask View.Features for it")
			}
		})
	}
}

func isDigits(s string) bool { return strings.Trim(s, "0123456789") == "" }

// replayGates is the file with the features that every serving cluster has.
const replayGates = "internal/feature/replay.go"

// mayAskForReplayGates lists the packages and files that meet a cluster below the floor.
var mayAskForReplayGates = []string{
	"cluster/directory", // replays old logs
	"cluster/state",     // the same, and a shard learns its level late
	"cluster/internal/bootstrap/recovery_plan.go", // `recover` reads an old copy before any raise
	"cluster/internal/dirclient/level.go",         // the raise itself
	"cluster/internal/replicas/disk_directory.go", // an unsigned log is valid only at level 0
	"node/newkeys.go",                             // `recover --new-keys` reads an old copy before any raise
}

// replayGate reports other code that asks for a feature in replayGates.
func replayGate(t *Tree, report func(string, int, string)) {
	gates := map[string]bool{}
	for _, f := range t.goFiles(false) {
		for _, decl := range f.AST.Decls {
			if method, ok := decl.(*ast.FuncDecl); ok && f.Path == replayGates {
				gates[method.Name.Name] = true
			}
		}
	}
	for _, f := range t.goFiles(false) {
		if slices.Contains(mayAskForReplayGates, f.Package) || slices.Contains(mayAskForReplayGates, f.Path) {
			continue
		}
		walkLevels(f, func(n ast.Node, isLevel func(ast.Expr) bool) {
			if gate, ok := n.(*ast.SelectorExpr); ok && gates[gate.Sel.Name] && isLevel(gate.X) {
				report(f.Path, t.line(n), "every cluster that serves has "+gate.Sel.Name+": delete the check")
			}
		})
	}
}

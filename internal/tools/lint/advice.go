package lint

import (
	"go/ast"
	"go/token"
	"slices"
	"strconv"
	"strings"
)

// notFollowed lists the advice that no test follows, with the reason.
var notFollowed = map[string]string{
	"wait while … loads them and hands them to the other nodes":                                                   "it passes before a test can be sure to see it",
	"run `cloakroom health` at …, which has the backup":                                                           "it is for the first second after a node has joined",
	"correct cluster.advertise if the change is a mistake, or else run `cloakroom …` at a node that has the keys": "it repeats the node's own advice, which a test of set-address follows",
	"wait while … loads them; after a removal, that can take a minute longer; if this lasts, read its log":        "it passes before a test can be sure to see it",
	"docs/start/memory-only.md says how to stop the cluster without a loss":                                       "it is a note, which stays",
	"wait for the election":                    "it passes before a test can be sure to see it",
	"wait; `cloakroom shards list` shows them": "it passes before a test can be sure to see it",
	"if a node has just joined again with its folder, wait a minute; otherwise …":                   "it passes before a test can be sure to see it",
	"ask again; the count needs every shard":                                                        "it passes before a test can be sure to see it",
	"wait; if this lasts, check its disk and its log":                                               "it passes, or becomes a frozen disk, before a test can be sure to see it",
	"lift those that you no longer need":                                                            "it takes 240,000 flags; package directory tests the limits",
	"see CloakroomLedgerNearlyFull in docs/operate/alerts.md":                                       "it takes 13 million erasures",
	"wait; if this lasts, check that the other nodes can connect to …":                              "it passes before a test can be sure to see it",
	"wait; if this lasts, check that most nodes run, and read its log":                              "it is for the first second of a start",
	"running nodes give it the keys; if most nodes have stopped, run `cloakroom unseal`":            "it is for the first second of a start",
	"it needs most nodes, so start them; if most are gone for good, see `cloakroom recover --help`": "it is for the first second of a start",
	"wait; if this lasts, read the log of …":                                                        "it is for the first second of a start",
	"ask another node":                                                        "the process of a removed node ends within a moment",
	"if this lasts, read its log":                                             "it is for refusals that no present node gives",
	"`cloakroom shards list` says why":                                        "it is for the API port, and names no remedy",
	"keep the node running; `cloakroom health` says what to do":               "health puts its own advice in that place",
	"guard that machine as you would guard the shares":                        "it is a note, which stays",
	"check the clocks; if they are right, that time goes back within an hour": "it takes up to an hour; package cluster tests the rewind with a fake clock",

	"build the program with `make install`, for Linux on amd64 or arm64": "TestIntegrationOtherBuildWithoutWiping " +
		"compares the two builds",
}

// adviceIsFollowed requires that a test quotes each piece of advice in `health` and in a node's exit
// messages, in a call of a function whose name begins with "follow". A quote counts if it matches
// only one piece, or is the whole piece.
func adviceIsFollowed(t *Tree, report func(string, int, string)) {
	var all []advice
	for _, f := range t.goFiles(false) {
		all = append(all, t.adviceIn(f)...)
	}
	followed, quotes := map[string]bool{}, t.followedQuotes()
	for _, quote := range quotes {
		var fits []string
		for _, a := range all {
			if strings.Contains(a.text, quote) && !slices.Contains(fits, a.text) {
				fits = append(fits, a.text)
			}
		}
		if len(fits) == 1 {
			followed[fits[0]] = true
		}
	}
	for _, a := range all {
		if !followed[a.text] && !slices.Contains(quotes, strings.Trim(a.text, "…`")) && notFollowed[a.text] == "" {
			report(a.path, a.line, "no test follows "+strconv.Quote(a.text)+": see internal/test/hosts/advice_test.go")
		}
	}
}

// advice is one text that tells a person what to do. "…" stands for its variable parts.
type advice struct {
	path string
	line int
	text string
}

// adviceIn finds the advice in a file: the last argument of addFinding and warn, the Action beside
// a Text, and the results of the functions that are named for giving advice.
func (t *Tree) adviceIn(f *File) (found []advice) {
	health := f.Package == "internal/ui/health"
	add := func(e ast.Expr) {
		for _, e := range valuesOf(f, e) {
			if text := textOf(e); strings.Trim(text, "… ") != "" {
				found = append(found, advice{f.Path, t.line(e), text})
			}
		}
	}
	ast.Inspect(f.AST, func(node ast.Node) bool {
		switch n := node.(type) {
		case *ast.CallExpr:
			name := calledName(n)
			givesAdvice := (health && name == "addFinding") || (f.Package == "node/internal/membership" && name == "warn")
			if givesAdvice && len(n.Args) > 0 {
				add(n.Args[len(n.Args)-1])
			}
		case *ast.CompositeLit:
			if action := member(n, "Action"); action != nil && member(n, "Text") != nil {
				add(action)
			}
		case *ast.FuncDecl:
			name := n.Name.Name
			if health && (name == "Obstacle" || strings.HasSuffix(name, "Advice")) || f.Package == "internal/nodeexit" && name == "Hint" {
				for inner := range ast.Preorder(n) {
					if ret, is := inner.(*ast.ReturnStmt); is && len(ret.Results) == 1 {
						add(ret.Results[0])
					}
				}
			}
		}
		return true
	})
	return found
}

// followedQuotes returns the strings that tests pass to functions whose names begin with "follow".
func (t *Tree) followedQuotes() (quotes []string) {
	for _, f := range t.goFiles(true) {
		for node := range ast.Preorder(f.AST) {
			if call, is := node.(*ast.CallExpr); is && f.Test && strings.HasPrefix(calledName(call), "follow") {
				for _, arg := range call.Args {
					if quote := textOf(arg); !strings.Contains(quote, "…") {
						quotes = append(quotes, quote)
					}
				}
			}
		}
	}
	return quotes
}

func calledName(call *ast.CallExpr) string {
	switch fun := call.Fun.(type) {
	case *ast.SelectorExpr:
		return fun.Sel.Name
	case *ast.Ident:
		return fun.Name
	}
	return ""
}

// member returns the value of a field in a literal, or nil.
func member(lit *ast.CompositeLit, name string) ast.Expr {
	for _, element := range lit.Elts {
		if pair, is := element.(*ast.KeyValueExpr); is && isName(pair.Key, name) {
			return pair.Value
		}
	}
	return nil
}

func isName(e ast.Expr, name string) bool {
	ident, is := e.(*ast.Ident)
	return is && ident.Name == name
}

// valuesOf returns e or, if e is an identifier, all values that the file assigns to it.
func valuesOf(f *File, e ast.Expr) (values []ast.Expr) {
	ident, is := e.(*ast.Ident)
	if !is {
		return []ast.Expr{e}
	}
	for node := range ast.Preorder(f.AST) {
		if n, is := node.(*ast.AssignStmt); is && len(n.Rhs) == 1 && isName(n.Lhs[0], ident.Name) {
			values = append(values, n.Rhs[0])
		}
		if n, is := node.(*ast.ValueSpec); is && len(n.Values) == 1 && isName(n.Names[0], ident.Name) {
			values = append(values, n.Values[0])
		}
	}
	return values
}

// textOf joins the constant parts of a string expression.
func textOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil && e.Kind == token.STRING {
			return text
		}
	case *ast.BinaryExpr:
		return textOf(e.X) + textOf(e.Y)
	case *ast.CallExpr:
		if calledName(e) == "Sprintf" {
			return textOf(e.Args[0])
		}
	}
	return "…"
}

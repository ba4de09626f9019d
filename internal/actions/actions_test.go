package actions

import (
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"testing"
)

func TestEveryActionConstantIsInTheTableOnceAndInOrder(t *testing.T) {
	file, err := parser.ParseFile(token.NewFileSet(), "actions.go", nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	var declared []Action
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.ValueSpec); ok && len(spec.Values) == 1 {
			if literal, ok := spec.Values[0].(*ast.BasicLit); ok && literal.Kind == token.STRING {
				name, _ := strconv.Unquote(literal.Value)
				declared = append(declared, Action(name))
			}
		}
	}
	if !slices.Equal(declared, All()) {
		t.Errorf("the constants are %v, and the rows are %v", declared, All())
	}
}

func TestSensitiveActionsNeedASecondPersonAndValueAccessNeedsAPurpose(t *testing.T) {
	for _, a := range All() {
		if Has(a, ReadsValues|Duty) && !Has(a, NeedsSecond) {
			t.Errorf("one person could grant %s", a)
		}
		if Has(a, ReadsValues|WritesValues) && (!Has(a, NeedsPurpose) || Has(a, Monitors|Duty)) {
			t.Errorf("%s touches values, so it needs a purpose and a current view, and is no duty", a)
		}
	}
}

func TestASetOfOneActionContainsNoOtherAction(t *testing.T) {
	for _, a := range All() {
		for _, b := range append(All(), "", "rule") {
			if got := NewSet(a, "rule").Has(b); got != (a == b) {
				t.Errorf("the set of %s has %q: %v", a, b, got)
			}
		}
	}
}

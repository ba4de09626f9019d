package fieldtype

import (
	"os"
	"strings"
	"testing"
)

func TestAListNamesTheMatchingTypesInTheOrderOfTheTable(t *testing.T) {
	got := nameList(func(t Type) bool { return t == Phone || t == Text || t == Email })
	if want := "text, email or phone"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestEveryTypeThatAllowsUniqueAllowsSearch(t *testing.T) {
	for _, r := range table {
		if r.typ.Allows(Unique) && !r.typ.Allows(Search) {
			t.Errorf("%s allows Unique without Search, but the search index finds the duplicates", r.typ)
		}
	}
}

func TestTheDocsNameEveryType(t *testing.T) {
	expect := func(page, want string) {
		text, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(string(text), want) {
			t.Errorf("docs/%s lacks %q", page, want)
		}
	}
	expect("openapi.yaml", "enum: ["+strings.Join(Names(), ", ")+"]")
	for _, name := range Names() {
		expect("use/schema.md", "| `"+name+"` |") // its row in the table of masks
	}
}

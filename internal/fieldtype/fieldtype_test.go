package fieldtype

import "testing"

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

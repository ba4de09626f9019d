package access

import (
	"fmt"
	"slices"

	"cloakroom/cluster/directory"
)

// A retired field takes no values and no read shows it. Its stored values are still personal
// data: the report shows them, and they can be erased.

// retiredName returns the name under which callers know a retired field. If another field
// has the same name, its number follows a dot, which no declared name contains.
func retiredName(schema *directory.Schema, f *directory.Field) string {
	if slices.ContainsFunc(schema.Fields, func(other directory.Field) bool { return other.Name == f.Name && other.Number != f.Number }) {
		return fmt.Sprintf("%s.%d", f.Name, f.Number)
	}
	return f.Name
}

// RetiredField returns the retired field that callers know under that name, or nil.
func (r *Rules) RetiredField(name []byte) *Field {
	for _, f := range r.Retired {
		if f.Name == string(name) {
			return f
		}
	}
	return nil
}

// WithRetired returns names, plus the granted retired fields that once had one of these names.
func (c *Caller) WithRetired(names [][]byte) (all []string) {
	for _, name := range names {
		count := len(all)
		for _, f := range c.Rules.Retired {
			if c.Rules.View.Schema.Number(f.Number).Name == string(name) && c.Grant.Fields.Has(f.Number) {
				all = append(all, f.Name)
			}
		}
		if len(all) == count || c.Rules.Field(name) != nil {
			all = append(all, string(name))
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// RetiredExcept returns the retired fields that once had one of names, except those that are listed in erased.
func (r *Rules) RetiredExcept(names [][]byte, erased []string) (others []string) {
	for _, f := range r.Retired {
		declared := r.View.Schema.Number(f.Number).Name
		named := slices.ContainsFunc(names, func(name []byte) bool { return string(name) == declared })
		if named && !slices.Contains(erased, f.Name) {
			others = append(others, f.Name)
		}
	}
	return others
}

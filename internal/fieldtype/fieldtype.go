// Package fieldtype lists the types of fields for the directory, the check of values and the command line.
package fieldtype

import "slices"

// Type is the type of a field.
type Type struct {
	Name     string
	Level    uint32 // the cluster level from which the directory accepts the type
	MaxBytes int    // the length limit of a field that declares none
}

// table lists the types in the order of their numbers in package record. A released row never changes.
var table = [...]Type{{"text", 0, 1024}, {"email", 0, 320}, {"phone", 0, 16}, {"date", 0, 10}, {"json", 0, 16 << 10}, {"sealed", 0, 16 << 10}}

// Names returns the names of all types, in the order of the table.
func Names() (names []string) {
	for _, t := range table {
		names = append(names, t.Name)
	}
	return names
}

// Named returns the type of that name, or the zero Type.
func Named(name string) Type {
	if at := slices.Index(Names(), name); at >= 0 {
		return table[at]
	}
	return Type{}
}

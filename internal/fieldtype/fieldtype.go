// Package fieldtype defines the types of fields, and one table of their properties. The directory, the check of values and
// the command line read that table. CONTRIBUTING.md says how to add a type.
package fieldtype

import "strings"

// Type says what shape the values of a field have. Its text appears in schemas.
type Type string

// The types.
const (
	Text   Type = "text"   // Unicode text
	Email  Type = "email"  // an e-mail address, RFC 5321 and 6531 without quoting
	Phone  Type = "phone"  // an E.164 number with its plus sign
	Date   Type = "date"   // an RFC 3339 full-date: 2006-01-02
	JSON   Type = "json"   // any JSON value but null
	Sealed Type = "sealed" // encrypted by the client, as base64
)

// Option is a member of a field's declaration that only some types allow. Several can be joined with |.
type Option uint8

// The options.
const (
	Search  Option = 1 << iota
	Unique         // needs Search
	Compare        // compare: canonical
)

type row struct {
	typ      Type
	level    uint32
	maxBytes int
	options  Option
}

// table lists the types. The directory's state machine depends on every column, so a released row never changes.
var table = [...]row{
	{Text, 0, 1024, Search | Unique | Compare},
	{Email, 0, 320, Search | Unique | Compare},
	{Phone, 0, 16, Search | Unique},
	{Date, 0, 10, Search},
	{JSON, 0, 16 << 10, 0},
	{Sealed, 0, 16 << 10, 0},
}

// Names returns the names of all types, in the order of the table.
func Names() (names []string) {
	for _, r := range table {
		names = append(names, string(r.typ))
	}
	return names
}

// row returns the row of t, or the zero row.
func (t Type) row() row {
	for _, r := range table {
		if r.typ == t {
			return r
		}
	}
	return row{}
}

// String returns the name that a schema uses.
func (t Type) String() string { return string(t) }

// RawJSON reports whether a value of the type is itself JSON and goes into a
// reply as it is; values of the other types go in as JSON strings.
func (t Type) RawJSON() bool { return t == JSON }

// Known reports whether t has a row. No field has any other type.
func (t Type) Known() bool { return t.row().typ != "" }

// Level returns the cluster level from which the directory accepts t.
func (t Type) Level() uint32 { return t.row().level }

// DefaultMaxBytes returns the length limit of a field that declares none.
func (t Type) DefaultMaxBytes() int { return t.row().maxBytes }

// Allows reports whether a field of the type t can have the option.
func (t Type) Allows(o Option) bool { return t.row().options&o != 0 }

// AllowedBy names the types that allow o, as in "text, email or phone".
func (o Option) AllowedBy() string { return nameList(func(t Type) bool { return t.Allows(o) }) }

// RefusedBy names the types that do not allow o, as in "json or sealed".
func (o Option) RefusedBy() string { return nameList(func(t Type) bool { return !t.Allows(o) }) }

// nameList names the types that match, for a sentence. At least two must match.
func nameList(matches func(Type) bool) string {
	var names []string
	for _, r := range table {
		if matches(r.typ) {
			names = append(names, string(r.typ))
		}
	}
	last := len(names) - 1
	return strings.Join(names[:last], ", ") + " or " + names[last]
}

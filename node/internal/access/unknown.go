package access

import (
	"regexp"
	"strings"

	"cloakroom"
	"cloakroom/internal/actions"
)

const (
	ReasonUnknownField = "names a field that the schema does not declare"
	reasonUndeclared   = "is a field that the schema does not declare"
	reasonRetired      = "is retired: it takes no values, and only the report shows the stored ones"
)

// FieldLike matches first_name, firstName and address2. A caller may send a value in place of
// a name, so the pattern leaves out e-mail addresses, numbers, tokens and capitalized words.
var FieldLike = regexp.MustCompile(`^[a-z][A-Za-z_]{0,31}[0-9]?$`)

// UnknownField returns the fault for a name that no live field has. The fault may quote the name, so it
// belongs only in the reply.
func (c *Caller) UnknownField(item int, name []byte) cloakroom.Fault {
	fault := cloakroom.Fault{Item: item, Reason: ReasonUnknownField}
	named := FieldLike.Match(name)
	var live []string
	for _, f := range c.Rules.View.Schema.Fields {
		if f.Retired && f.Name == string(name) {
			return cloakroom.Fault{Item: item, Field: f.Name, Reason: reasonRetired}
		}
		if !f.Retired {
			live, named = append(live, f.Name), named || sameLetters(f.Name, name)
		}
	}
	if named {
		fault.Field, fault.Reason = string(name), reasonUndeclared
	}
	if c.Grant.Actions.Has(actions.SchemaRead) {
		fault.Reason += "; it declares " + strings.Join(live, ", ")
	}
	return fault
}

// sameLetters reports whether name spells a declared one in another style, as DisplayName or E-Mail do.
func sameLetters(declared string, name []byte) bool {
	declared = strings.ReplaceAll(declared, "_", "")
	for _, c := range name { // name may be a value, so it is not copied
		if c == '_' || c == '-' {
			continue
		}
		if declared == "" || declared[0] != c|0x20 {
			return false
		}
		declared = declared[1:]
	}
	return declared == ""
}

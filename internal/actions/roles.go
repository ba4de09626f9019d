package actions

import "slices"

// Role is a name for the actions that one kind of caller needs. A grant stores the
// actions and not the role, so a later version of a role widens no grant.
type Role struct {
	Name    string
	Actions []Action
	// AllFields and AllIssuers are the defaults for a grant that names no fields or issuers.
	AllFields, AllIssuers bool
	Help                  string
}

// Roles returns all roles.
func Roles() []Role {
	return []Role{
		{"renderer", []Action{Resolve, Events, Delegate}, false, false, "shows names on pages, and may cache them"},
		{"login", []Action{Deposit, Update, Search, Delegate}, true, true, "signs people up, and finds them at login"},
		{"app", []Action{Deposit, Update, Resolve, Read, Search, Erase, SchemaRead, Events, Delegate}, true, true, "does all that one application needs"},
		{"mailer", []Action{Resolve, SchemaRead}, false, false, "reads addresses for a mailing or an export"},
		{"eraser", []Action{Erase}, true, false, "deletes accounts, and reads nothing"},
	}
}

// RoleNamed returns the role with that name.
func RoleNamed(name string) (Role, bool) {
	roles := Roles()
	if i := slices.IndexFunc(roles, func(r Role) bool { return r.Name == name }); i >= 0 {
		return roles[i], true
	}
	return Role{}, false
}

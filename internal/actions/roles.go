package actions

import "slices"

// Role is a name for the actions that one kind of caller needs. A grant stores the
// actions and not the role, so a later version of a role widens no grant.
type Role struct {
	Name    string
	Actions []Action
	Help    string

	// The defaults for a grant that names no fields, issuers, domains, purposes or budgets.
	AllFields, AllIssuers, AllDomains, AnyPurpose bool
	Budgets, EraseBudgets                         []string
}

// Roles returns all roles.
func Roles() []Role {
	return []Role{
		{Name: "renderer", Help: "shows names on pages, and may cache them", Actions: []Action{Resolve, Events, Delegate}},
		{
			Name: "login", Help: "signs people up, and finds them at login",
			Actions:   []Action{Deposit, Update, Search, Delegate},
			AllFields: true, AllIssuers: true,
		},
		{
			Name: "app", Help: "does all that one application needs, and erases only after a delay",
			Actions:   []Action{Deposit, Update, Resolve, Read, Search, ScheduleErase, SchemaRead, Events, Delegate},
			AllFields: true, AllIssuers: true,
		},
		{Name: "mailer", Help: "reads addresses for a mailing or an export", Actions: []Action{Resolve, SchemaRead}},
		{Name: "eraser", Help: "deletes accounts, and reads nothing", Actions: []Action{Erase}, AllFields: true},
		{
			Name: "privacy", Help: "answers a customer: finds, reports, restricts, cancels and erases",
			Actions:   []Action{Rights, Read, Search, Erase, ScheduleErase, SchemaRead},
			AllFields: true, AllIssuers: true, AllDomains: true, AnyPurpose: true,
			Budgets: []string{"200/24h"}, EraseBudgets: []string{"50/24h"},
		},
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

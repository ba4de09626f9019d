// Package signin names the gateway's field and purpose, which nodes and commands treat specially.
package signin

import "slices"

const (
	// Field holds a person's sign-outs.
	Field = "sign_in"
	// Purpose is the one under which the gateway signs people in.
	Purpose = "sign-in"
	// ChangeBudget is the budget of a principal that writes Field. Each sign-in and sign-out counts as a change.
	ChangeBudget = "100000/1h"
)

// IsField reports whether a field of the schema is the gateway's. "All fields" leaves it out, except in reports and erasures.
func IsField(name string, purposes []string) bool {
	return name == Field && slices.Equal(purposes, []string{Purpose})
}

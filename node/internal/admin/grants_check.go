package admin

import (
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
)

// anyPurpose is the word for a grant that is bound to no purpose.
const anyPurpose = "any"

// forAnyPurpose reports whether g has an action that takes a purpose, and does not restrict the purposes.
func forAnyPurpose(g *directory.Grant) bool {
	return len(g.Purposes) == 0 && actions.Any(g.Actions, actions.NeedsPurpose)
}

func hasOne[T comparable](list []T, wanted ...T) bool {
	return slices.ContainsFunc(list, func(item T) bool { return slices.Contains(wanted, item) })
}

// expandShortForms turns the purpose "any" into AnyPurpose. With strict access, it gives an erase grant without fields AllFields.
func expandShortForms(view *directory.View, want *sysapi.Grant) {
	// If the schema declares a purpose called "any", that word must not widen the grant.
	declared := slices.ContainsFunc(view.Schema.Fields, func(f directory.Field) bool { return slices.Contains(f.Purposes, anyPurpose) })
	if at := slices.Index(want.Purposes, anyPurpose); at >= 0 && !declared {
		want.AnyPurpose, want.Purposes = true, slices.Delete(slices.Clone(want.Purposes), at, at+1)
	}
	// An erase grant without fields erases whole subjects, so it gets all fields. It does not if it has another action, such as
	// resolve, that would then apply to all fields too.
	others := slices.ContainsFunc(want.Actions, func(a string) bool {
		return !slices.Contains([]string{"erase", "schedule-erase", "events", "schema-read", "schema-write", "status", "metrics", "audit"}, a)
	})
	if view.Settings.Strict && len(want.Fields) == 0 && hasOne(want.Actions, "erase", "schedule-erase") && !others {
		want.AllFields = true
	}
}

// contradictions lists the parts of a grant that contradict each other. An approver could read the narrow
// part and miss that the wide one applies.
func contradictions(view *directory.View, want *sysapi.Grant) (faults []string) {
	strict := view.Settings.Strict // without strict access, grants that earlier releases accepted stay valid
	for _, c := range []struct {
		found bool
		text  string
	}{
		{want.AnyPurpose && len(want.Purposes) > 0, "it names purposes and also any purpose: choose one"},
		{strict && want.AllFields && len(want.Fields) > 0, "it names fields and also all fields: choose one"},
		{strict && want.AllDomains && len(want.Domains) > 0, "it names domains and also all domains: choose one"},
		{strict && want.AllIssuers && len(want.Issuers) > 0, "it names issuers and also all issuers: choose one"},
		{strict && readsNothing(view, want), "it could read nothing: the schema declares none of its fields for any of its purposes"},
	} {
		if c.found {
			faults = append(faults, c.text)
		}
	}
	return faults
}

// readsNothing reports whether a reader's purposes exclude all its fields.
func readsNothing(view *directory.View, want *sysapi.Grant) bool {
	if len(want.Purposes) == 0 || len(want.Fields) == 0 || !actions.Any(want.Actions, actions.ReadsValues) {
		return false
	}
	return !slices.ContainsFunc(want.Fields, func(name string) bool {
		f := view.Schema.Field([]byte(name))
		return f == nil || hasOne(f.Purposes, want.Purposes...) // an unknown field is reported elsewhere
	})
}

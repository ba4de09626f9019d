// Package grants says how each setting of a grant is copied, changed and shown. It works on names and decides nothing:
// node/internal/admin checks the result, and cluster/directory decides whether it is wider.
package grants

import (
	"cmp"
	"slices"

	"cloakroom"
	"cloakroom/internal/sysapi"
)

// ChangeOf returns the change that sets what flags have set in g. given reports whether a flag was set.
func ChangeOf(g *sysapi.Grant, given func(flag string) bool) sysapi.GrantChange {
	c := sysapi.GrantChange{
		Actions:       g.Actions,
		Fields:        g.Fields,
		AllFields:     g.AllFields,
		Form:          g.Form,
		Domains:       g.Domains,
		AllDomains:    g.AllDomains,
		Purposes:      g.Purposes,
		Issuers:       g.Issuers,
		AllIssuers:    g.AllIssuers,
		Expires:       g.Expires,
		Budgets:       g.Budgets,
		ActorBudgets:  g.ActorBudgets,
		EraseBudgets:  g.EraseBudgets,
		ChangeBudgets: g.ChangeBudgets,
		EraseDelay:    g.EraseDelay,
	}
	if given("require-actor") {
		c.RequireActor = new(g.RequireActor)
	}
	return c
}

// Apply changes the settings of g that c names. c.Add extends the lists of names, but budgets are always replaced.
func Apply(g *sysapi.Grant, c *sysapi.GrantChange) {
	combine := replaceNames
	if c.Add {
		combine = addNames
	}
	g.Actions, _ = combine(names{list: g.Actions}, names{list: c.Actions})
	g.Fields, g.AllFields = combine(names{g.Fields, g.AllFields}, names{c.Fields, c.AllFields})
	g.Domains, g.AllDomains = combine(names{g.Domains, g.AllDomains}, names{c.Domains, c.AllDomains})
	g.Purposes, g.AnyPurpose = combine(names{g.Purposes, g.AnyPurpose}, names{list: c.Purposes})
	g.Issuers, g.AllIssuers = combine(names{g.Issuers, g.AllIssuers}, names{c.Issuers, c.AllIssuers})
	if isNone(g.Issuers) {
		g.Issuers = nil
	}

	g.Form = cmp.Or(c.Form, g.Form)
	g.Expires = expiryOr(c.Expires, g.Expires)
	if c.RequireActor != nil {
		g.RequireActor = *c.RequireActor
	}
	g.Budgets = listOr(c.Budgets, g.Budgets)
	g.ActorBudgets = listOr(c.ActorBudgets, g.ActorBudgets)
	g.EraseBudgets = listOr(c.EraseBudgets, g.EraseBudgets)
	g.ChangeBudgets = listOr(c.ChangeBudgets, g.ChangeBudgets)
	g.EraseDelay = cmp.Or(c.EraseDelay, g.EraseDelay)
}

// Inherit gives g each setting of model that no flag has set.
func Inherit(g *sysapi.Grant, model sysapi.Grant, given func(flag string) bool) {
	inheritNames(g, &model)
	g.Expires = expiryOr(g.Expires, model.Expires)
	g.Budgets = listOr(g.Budgets, model.Budgets)
	g.EraseBudgets = listOr(g.EraseBudgets, model.EraseBudgets)
	g.ChangeBudgets = listOr(g.ChangeBudgets, model.ChangeBudgets)

	// A flag can set these two to their defaults, so their values do not show whether it was given.
	if !given("form") {
		g.Form = model.Form
	}
	if !given("require-actor") {
		g.RequireActor = model.RequireActor
	}

	actorTurnedOff := given("require-actor") && !g.RequireActor
	if !actorTurnedOff { // budgets for each actor would require the actor again
		g.ActorBudgets = listOr(g.ActorBudgets, model.ActorBudgets)
	}
	if slices.Contains(g.Actions, "schedule-erase") { // otherwise there is nothing to delay
		g.EraseDelay = cmp.Or(g.EraseDelay, model.EraseDelay)
	}
}

// inheritNames gives g the actions, fields, domains, purposes and issuers of model, where g has none of its own.
func inheritNames(g, model *sysapi.Grant) {
	g.Actions = listOr(g.Actions, model.Actions)
	if len(g.Fields) == 0 && !g.AllFields {
		retired := func(field string) bool { return !cloakroom.ValidName(field) } // listed as "phone (retired, 3)"
		g.Fields = slices.DeleteFunc(slices.Clone(model.Fields), retired)
		g.AllFields = model.AllFields
	}
	if len(g.Domains) == 0 && !g.AllDomains {
		g.Domains = model.Domains
		g.AllDomains = model.AllDomains
	}
	if len(g.Purposes) == 0 && !g.AnyPurpose {
		g.Purposes = model.Purposes
		g.AnyPurpose = model.AnyPurpose
	}
	if isNone(g.Issuers) {
		g.Issuers = nil
	} else if len(g.Issuers) == 0 && !g.AllIssuers {
		g.Issuers = model.Issuers
		g.AllIssuers = model.AllIssuers
	}
}

// names is a setting that covers either the listed names or all names, such as the fields of a grant.
type names struct {
	list []string
	all  bool
}

// replaceNames returns the names of change, or the old ones if change has none.
func replaceNames(old, change names) (list []string, all bool) {
	if change.all || len(change.list) > 0 {
		return change.list, change.all
	}
	if old.all {
		return nil, true
	}
	return old.list, false
}

// addNames returns the old names together with those of change.
func addNames(old, change names) (list []string, all bool) {
	if change.all {
		return change.list, true
	}
	if old.all {
		return nil, true
	}
	return append(slices.Clip(old.list), change.list...), false
}

// listOr returns list, or fallback if list is empty.
func listOr(list, fallback []string) []string {
	if len(list) == 0 {
		return fallback
	}
	return list
}

// expiryOr returns expiry, or fallback if expiry is empty. It turns "never" into "", as a grant spells it.
func expiryOr(expiry, fallback string) string {
	expiry = cmp.Or(expiry, fallback)
	if expiry == "never" {
		return ""
	}
	return expiry
}

// isNone reports whether list is the word "none", with which a user asks for an empty list.
func isNone(list []string) bool { return slices.Equal(list, []string{"none"}) }

package grants

import (
	"slices"

	"cloakroom/internal/actions"
	"cloakroom/internal/sysapi"
)

// DefaultEraseBudgets returns the budgets for erasures of a grant that names none.
func DefaultEraseBudgets() []string { return []string{"100/1h", "500/24h"} }

// DefaultChangeBudgets returns the budgets for changes of a grant that names none.
func DefaultChangeBudgets() []string { return []string{"1000/1h", "5000/24h"} }

// AddDefaultBudgets limits a new grant if it erases or changes people, and has neither budgets for that nor the word "none".
func AddDefaultBudgets(g *sysapi.Grant) {
	if slices.Contains(g.Actions, string(actions.Erase)) || slices.Contains(g.Actions, string(actions.ScheduleErase)) {
		g.EraseBudgets = listOr(g.EraseBudgets, DefaultEraseBudgets())
	}
	if actions.Any(g.Actions, actions.WritesValues) {
		g.ChangeBudgets = listOr(g.ChangeBudgets, DefaultChangeBudgets())
	}
}

// AddRoleDefaults gives g the settings of role for which it names nothing.
func AddRoleDefaults(g *sysapi.Grant, role *actions.Role) {
	if role.AllFields && len(g.Fields) == 0 {
		g.AllFields = true
	}
	if role.AllIssuers && len(g.Issuers) == 0 {
		g.AllIssuers = true
	}
	if role.AllDomains && len(g.Domains) == 0 {
		g.AllDomains = true
	}
	if role.AnyPurpose && len(g.Purposes) == 0 {
		g.AnyPurpose = true
	}
	g.Budgets = listOr(g.Budgets, role.Budgets)
	g.EraseBudgets = listOr(g.EraseBudgets, role.EraseBudgets)
}

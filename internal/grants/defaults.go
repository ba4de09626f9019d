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

// AddDefaultBudgets limits g if it erases or changes people, and has neither budgets for that nor the word "none".
// had are the actions of the stored grant that g replaces, if any. What those could do already gets no budget.
func AddDefaultBudgets(g *sysapi.Grant, had []string) {
	if erases(g.Actions) && !erases(had) {
		g.EraseBudgets = listOr(g.EraseBudgets, DefaultEraseBudgets())
	}
	if actions.Any(g.Actions, actions.WritesValues) && !actions.Any(had, actions.WritesValues) {
		g.ChangeBudgets = listOr(g.ChangeBudgets, DefaultChangeBudgets())
	}
}

func erases(list []string) bool {
	return slices.Contains(list, string(actions.Erase)) || slices.Contains(list, string(actions.ScheduleErase))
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

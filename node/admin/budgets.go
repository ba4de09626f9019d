package admin

import (
	"errors"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// budgetsFrom reads the budgets that were asked for a grant, or chooses the default.
func budgetsFrom(view *directory.View, g *directory.Grant, texts []string) ([]directory.Budget, error) {
	if len(texts) == 0 && view.Settings.Strict && g.ReadsValues() {
		return directory.DefaultBudgets(), nil
	}
	budgets, err := directory.ParseBudgets(texts)
	if len(budgets) > 0 && view.Settings.Level == 0 {
		return nil, errors.New("budgets need level 1, and the cluster is at level 0: update all nodes, then run 'cloakroom settings set level 1'")
	}
	return budgets, err
}

// namedBudgets returns the budgets of a grant in words.
func namedBudgets(g *directory.Grant) (texts []string) {
	if len(g.Budgets) == 0 && g.ReadsValues() {
		return []string{directory.NoBudget}
	}
	for _, b := range g.Budgets {
		texts = append(texts, b.String())
	}
	return texts
}

// budgetUse returns what a principal has used of each budget.
func budgetUse(spending *directory.Spending, p *directory.Principal) (list []sysapi.BudgetUse) {
	for _, b := range p.Grant.Budgets {
		people, reserved := spending.Used(p.Name, b)
		list = append(list, sysapi.BudgetUse{Budget: b.String(), People: people, Reserved: reserved})
	}
	return list
}

// fullestBudgets returns the used share of each principal's fullest budget.
func fullestBudgets(spending *directory.Spending, view *directory.View) map[string]float64 {
	shares := make(map[string]float64)
	for _, p := range view.Principals {
		if p.Revoked {
			continue
		}
		for _, b := range p.Grant.Budgets {
			people, reserved := spending.Used(p.Name, b)
			shares[p.Name] = max(shares[p.Name], float64(people+reserved)/float64(b.People))
		}
	}
	return shares
}

// withoutBudget names the live principals that may read any number of people.
func withoutBudget(view *directory.View, now int64) (names []string) {
	for _, p := range view.Principals {
		if principalState(p, now) == "live" && p.Grant.ReadsValues() && len(p.Grant.Budgets) == 0 {
			names = append(names, p.Name)
		}
	}
	return names
}

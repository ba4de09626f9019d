package admin

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/approval"
)

// SetBudgets changes the budgets of a principal, and waits until the change applies on every node.
func (s *Service) SetBudgets(ctx context.Context, caller, name string, change sysapi.BudgetChange) error {
	view := s.cluster.Directory()
	p := view.PrincipalNamed(name)
	budgets, err := directory.ParseBudgets(change.Budgets)
	switch {
	case err != nil:
		return cloakroom.Because(cloakroom.ErrSchema, err.Error())
	case p == nil:
		return cloakroom.ErrNoPrincipal
	case len(change.Budgets) == 0:
		budgets = p.Grant.Budgets
	}
	cmd := &directory.SetBudgets{Name: name, Budgets: budgets, Unblock: change.Unblock, By: caller}
	if old := p.Grant.Budgets; cmd.Loosens(old) && !p.Revoked {
		action := approval.Action{
			Kind:        directory.KindBudget,
			By:          caller,
			Content:     cmd.Content(old),
			Description: describeBudgets(cmd, old),
			Target:      directory.Target{Principal: name},
			View:        view,
		}
		if err := approval.Require(ctx, s.cluster, s.cluster.LatestNow(), action); err != nil {
			return err
		}
	}
	return s.proposeAndWait(ctx, &directory.Command{SetBudgets: cmd})
}

// describeBudgets describes the change for the approver.
func describeBudgets(cmd *directory.SetBudgets, old []directory.Budget) string {
	words := func(budgets []directory.Budget) string {
		return cmp.Or(strings.Join(budgetTexts(budgets), ", "), directory.NoBudget)
	}
	var lines []string
	if from, to := words(old), words(cmd.Budgets); from != to {
		lines = append(lines, fmt.Sprintf("Change the budgets of %s from %s to %s.", cmd.Name, from, to))
	}
	if cmd.Unblock {
		lines = append(lines, fmt.Sprintf("Let %s read again, although a recovery may have lost the count of its reads.", cmd.Name))
	}
	return strings.Join(lines, "\n")
}

// budgetsFrom parses the requested budgets of a grant, or returns the default.
func budgetsFrom(view *directory.View, g *directory.Grant, texts []string) ([]directory.Budget, error) {
	if len(texts) == 0 && view.Settings.Strict && g.ReadsValues() {
		return directory.DefaultBudgets(), nil
	}
	return directory.ParseBudgets(texts)
}

// namedBudgets returns the budgets of a grant as text.
func namedBudgets(g *directory.Grant) []string {
	if len(g.Budgets) == 0 && g.ReadsValues() {
		return []string{directory.NoBudget}
	}
	return budgetTexts(g.Budgets)
}

func budgetTexts(budgets []directory.Budget) (texts []string) {
	for _, b := range budgets {
		texts = append(texts, b.String())
	}
	return texts
}

// budgetUse returns how much of each budget a principal has used.
func budgetUse(spending *directory.Spending, p *directory.Principal) (list []sysapi.BudgetUse) {
	for _, kind := range directory.BudgetKinds() {
		for _, b := range p.Grant.BudgetsOf(kind) {
			people, reserved := spending.Used(kind.Account(p.Name), b)
			list = append(list, sysapi.BudgetUse{Kind: string(kind), Budget: b.String(), People: people, Reserved: reserved})
		}
	}
	return list
}

// overdrawn warns of each budget that was lowered below the number of people who already count against it.
func overdrawn(p *directory.Principal, used []sysapi.BudgetUse) (warnings []string) {
	for i, b := range p.Grant.Budgets {
		if used[i].People > b.People {
			warnings = append(warnings, fmt.Sprintf("%d people count against the budget %v, so it can read nobody for up to one window: wait, or run `cloakroom principals budget %s` with a larger one",
				used[i].People, b, p.Name))
		}
	}
	return warnings
}

// fullestBudgets returns the used share of each principal's fullest budget.
func fullestBudgets(spending *directory.Spending, view *directory.View) map[string]float64 {
	shares := make(map[string]float64)
	for _, p := range view.Principals {
		if p.Revoked {
			continue
		}
		if p.Grant.ReadsValues() {
			shares[p.Name] = 0
		}
		for _, kind := range directory.BudgetKinds() {
			for _, b := range p.Grant.BudgetsOf(kind) {
				people, reserved := spending.Used(kind.Account(p.Name), b)
				shares[p.Name] = max(shares[p.Name], float64(people+reserved)/float64(b.People))
			}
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

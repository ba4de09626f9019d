package operator

import (
	"context"
	"strings"

	"cloakroom/internal/problem"
	"cloakroom/internal/sysapi"
)

// Budgets changes how many people a principal may read.
type Budgets interface {
	// SetBudgets returns when the change applies on every node.
	SetBudgets(ctx context.Context, caller, name string, change sysapi.BudgetChange) error
}

var budgetRoutes = [...]route{
	{
		method: "POST",
		path:   "/v1/sys/principals/{name}/budgets",
		name:   "set-budgets",
		any:    []Action{Access},
		change: true,
		body:   true,
		serve:  (*exchange).setBudgets,
	},
}

func (x *exchange) setBudgets() (any, error) {
	var change sysapi.BudgetChange
	if err := x.decode(&change); err != nil {
		return nil, err
	}
	if len(change.Budgets) == 0 && !change.Unblock {
		return nil, problem.Malformed(`budgets is missing: give some, such as ["100/1m"], or ["none"]`)
	}
	err := x.server.cfg.Budgets.SetBudgets(x.ctx, x.call.Caller, x.name, change)
	x.noteValue(strings.Join(change.Budgets, " "), err)
	return nil, err
}

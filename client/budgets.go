package client

import (
	"context"

	"cloakroom/internal/sysapi"
)

// BudgetUse is how much of one budget a principal has used.
type BudgetUse = sysapi.BudgetUse

// BudgetChange is a change of a principal's budgets.
type BudgetChange = sysapi.BudgetChange

// SetBudgets changes the budgets of a principal on every node. If the change lets it read
// more, the call fails with [cloakroom.ErrApproval] until a second person has approved it.
func (c *Client) SetBudgets(ctx context.Context, name string, change BudgetChange) error {
	return invokeOnly(ctx, c, sysapi.PrincipalsSetBudgets.For(name), change)
}

package directory

// BudgetKind says what a budget limits. A principal has one account for each kind.
type BudgetKind string

// The kinds of budgets. Those of writes need cluster level 4.
const (
	ReadBudget   BudgetKind = ""
	ChangeBudget BudgetKind = "change"
	EraseBudget  BudgetKind = "erase"
)

// BudgetKinds returns all kinds, [ReadBudget] first.
func BudgetKinds() []BudgetKind { return []BudgetKind{ReadBudget, ChangeBudget, EraseBudget} }

// Account returns the name under which [Spending] keeps a principal's account of this kind.
func (k BudgetKind) Account(principal string) string {
	if k == ReadBudget {
		return principal
	}
	return principal + ":" + string(k) // no principal has a colon in its name
}

// BudgetsOf returns the grant's budgets of one kind.
func (g *Grant) BudgetsOf(kind BudgetKind) []Budget {
	switch kind {
	case ReadBudget:
		return g.Budgets
	case ChangeBudget:
		return g.ChangeBudgets
	case EraseBudget:
		return g.EraseBudgets
	}
	return nil
}

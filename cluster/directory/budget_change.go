package directory

import (
	"crypto/sha256"
	"fmt"
	"slices"
)

// KindBudget is the kind of the approval to let a principal read more people.
const KindBudget = "budget"

// SetBudgets replaces the budgets of a principal. The people it has already read keep counting.
type SetBudgets struct {
	Name    string   `json:"name"`
	Budgets []Budget `json:"budgets,omitempty"`
	Unblock bool     `json:"unblock,omitempty"` // ends the refusals that follow a recovery; see Spending.exhaust
	By      string   `json:"by"`
}

// Loosens reports whether the change allows anything that the old budgets refuse. Such a
// change needs an approval.
func (c *SetBudgets) Loosens(old []Budget) bool {
	return c.Unblock || looser(c.Budgets, old)
}

// looser reports whether budgets allow anything that the old ones refuse.
func looser(budgets, old []Budget) bool {
	return slices.ContainsFunc(old, func(was Budget) bool {
		return !slices.ContainsFunc(budgets, func(b Budget) bool { return b.People <= was.People && b.Seconds >= was.Seconds })
	})
}

// Content returns the hash that a second person approves.
func (c *SetBudgets) Content(old []Budget) Digest {
	return sha256.Sum256(fmt.Appendf(nil, "%s %s %v %v %t", c.By, c.Name, old, c.Budgets, c.Unblock))
}

func setBudgets(next *View, cmd *SetBudgets) Result {
	at, there := next.principalAt(cmd.Name)
	if !there {
		return notFound("no such principal")
	}
	p := *next.Principals[at]
	switch fault := budgetsFault(cmd.Budgets); {
	case fault != "":
		return invalid(fault)
	case !next.liveAccessor(cmd.By):
		return denied("this takes a principal with the action access")
	case p.Revoked:
		return conflict("the principal was revoked")
	case slices.Equal(p.Grant.Budgets, cmd.Budgets) && !cmd.Unblock:
		return already()
	case cmd.Loosens(p.Grant.Budgets) && !next.consumeApproval(KindBudget, cmd.Content(p.Grant.Budgets)):
		return denied("a looser budget needs a second person's approval")
	}
	p.Grant.Budgets = cmd.Budgets
	next.Principals = slices.Clone(next.Principals)
	next.Principals[at] = &p
	next.indexPrincipals()
	return Result{}
}

// applyBudgetChange updates a principal's account after cmd has produced the view v.
func (s *Spending) applyBudgetChange(v *View, cmd *SetBudgets) {
	s.mu.Lock()
	defer s.mu.Unlock()
	a := s.accounts[cmd.Name]
	if a == nil {
		return
	}
	if cmd.Unblock {
		delete(a.slices, lostDebits)
	}
	if len(cmd.Budgets) > 0 {
		s.accountOf(v, cmd.Name, cmd.Budgets)
	}
}

package budget

import (
	"fmt"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// Exceeded is the error for a request that does not fit a budget. It wraps [cloakroom.ErrBudgetExceeded].
type Exceeded struct {
	Budget    directory.Budget
	Wait      time.Duration // whole seconds
	Room      int           // how many new people would fit, at most
	Oversized bool          // the request alone is larger than the budget
	Actor     bool          // the budget is that of one actor
	Full      bool          // the actor is new, and the principal is at its limit of actors

	Kind      directory.BudgetKind
	Principal string // set for a write, unless the caller must not learn it
}

// oversized returns an error if people, which must be distinct, outnumber a whole budget.
func oversized(budgets []directory.Budget, people directory.Persons) error {
	for _, b := range budgets {
		if len(people) > b.People {
			return &Exceeded{Budget: b, Wait: b.Window(), Oversized: true, Room: b.People}
		}
	}
	return nil
}

// refusal turns an answer in which the directory has refused a debit into the error for the caller.
func refusal(answer directory.Allowance) *Exceeded {
	seconds := (answer.Wait + 999) / 1000 // from milliseconds, rounded up
	wait := time.Duration(seconds) * time.Second
	return &Exceeded{Budget: answer.Over, Full: answer.Full, Room: answer.Room, Wait: wait}
}

// Error returns the detail.
func (e *Exceeded) Error() string { return e.Detail() }

// Unwrap returns [cloakroom.ErrBudgetExceeded].
func (e *Exceeded) Unwrap() error { return cloakroom.ErrBudgetExceeded }

// RetryAfter returns how long it takes until the same request may fit.
func (e *Exceeded) RetryAfter() time.Duration { return e.Wait }

// Detail tells the caller what to do.
func (e *Exceeded) Detail() string {
	if e.Kind != directory.ReadBudget {
		return e.writeDetail()
	}
	budget := e.Budget.String()
	if e.Actor {
		budget += " of this actor"
	}
	switch {
	case e.Full:
		return fmt.Sprintf("this principal has reached its limit of %d actors who count against a budget: "+
			"try again in %v", directory.MaxPackedActors, e.Wait)
	case e.Oversized:
		return fmt.Sprintf("the request names more people than the whole budget %s allows: ask for fewer", budget)
	}
	return fmt.Sprintf("the budget %s has no room for these people: try again in %v", budget, e.Wait)
}

func (e *Exceeded) writeDetail() string {
	remedy := fmt.Sprintf("try again in %v", e.Wait)
	if e.Oversized {
		remedy = "send fewer at once"
	}
	if e.Principal != "" {
		remedy += fmt.Sprintf(", or have it raised with 'cloakroom principals budget %s --%s-budget PEOPLE/WINDOW'",
			e.Principal, e.Kind)
	}
	return fmt.Sprintf("the %s budget %v has no room for these people: if this is no mistake, %s",
		e.Kind, e.Budget, remedy)
}

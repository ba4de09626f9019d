package budget

import (
	"slices"
	"time"

	"cloakroom/cluster/directory"
)

const (
	logEvery      = time.Minute     // shortest time between two log lines about one principal
	refusalMaxAge = 5 * time.Minute // how long a refusal is reported
)

// Refusal is the latest request of a principal that found a budget used up.
type Refusal struct {
	Exceeded
	at, logged time.Duration // uptime
}

// note counts and logs a failed charge, and returns err.
func (a *account) note(err error) error {
	over, refused := err.(*Exceeded)
	if !refused {
		if err != nil {
			a.gate.unavailable.Add(1)
		}
		return err
	}
	a.refusals.Add(1)
	if over.Oversized {
		return err // the request alone was too large, which does not mean that the budget is used up
	}
	latest, message := &a.refused[0], "a principal is at its budget"
	if over.Actor {
		latest, message = &a.refused[1], "an actor is at their budget"
	}
	now, old := a.gate.uptime(), latest.Load()
	next := &Refusal{*over, now, now}
	quiet := old != nil && old.Budget == over.Budget && now-old.logged < logEvery
	if quiet {
		next.logged = old.logged
	}
	if latest.CompareAndSwap(old, next) && !quiet {
		a.gate.Logger.Warn(message, "principal", a.principal, "budget", over.Budget.String(), "reason", over.Detail())
	}
	return err
}

// Refusals returns this node's latest refusal of the principal and of one of its actors. It leaves out refusals
// that are older than five minutes, or for a budget that the principal no longer has.
func (g *Gate) Refusals(p *directory.Principal) (list []*Refusal) {
	a, known := g.accounts.Load(p.Name)
	if !known {
		return nil
	}
	for i, budgets := range [][]directory.Budget{p.Grant.Budgets, p.Grant.ActorBudgets} {
		if r := a.(*account).refused[i].Load(); r != nil && g.uptime()-r.at < refusalMaxAge && slices.Contains(budgets, r.Budget) {
			list = append(list, r)
		}
	}
	return list
}

// UsedUp reports whether one of the budgets has refused the principal in the last minute.
func (g *Gate) UsedUp(principal string, budgets []directory.Budget) bool {
	r := g.accountOf(principal).refused[0].Load()
	return r != nil && g.uptime()-r.at < time.Minute && slices.Contains(budgets, r.Budget)
}

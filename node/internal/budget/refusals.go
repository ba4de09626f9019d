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
			a.limiter.unavailable.Add(1)
		}
		return err
	}
	a.refusals.Add(1)
	if over.Oversized {
		return err // the request alone was too large, which does not mean that the budget is used up
	}
	latest := &a.lastRefusal
	message := "a principal is at its budget"
	if over.Actor {
		latest = &a.lastActorRefusal
		message = "an actor is at their budget"
	}
	now := a.limiter.uptime()
	old := latest.Load()
	next := &Refusal{Exceeded: *over, at: now, logged: now}
	quiet := old != nil && old.Budget == over.Budget && now-old.logged < logEvery
	if quiet {
		next.logged = old.logged
	}
	if latest.CompareAndSwap(old, next) && !quiet {
		a.limiter.Logger.Warn(message, "principal", a.principal, "budget", over.Budget.String(), "reason", over.Detail())
	}
	return err
}

// Refusals returns this node's latest refusal of the principal and of one of its actors. It leaves out refusals
// that are older than five minutes, or for a budget that the principal no longer has.
func (lim *Limiter) Refusals(p *directory.Principal) (list []*Refusal) {
	a, known := lim.accounts.Load(p.Name)
	if !known {
		return nil
	}
	if r := a.(*account).lastRefusal.Load(); lim.stillApplies(r, p.Grant.Budgets, refusalMaxAge) {
		list = append(list, r)
	}
	if r := a.(*account).lastActorRefusal.Load(); lim.stillApplies(r, p.Grant.ActorBudgets, refusalMaxAge) {
		list = append(list, r)
	}
	return list
}

// UsedUp reports whether one of the budgets has refused the principal in the last minute.
func (lim *Limiter) UsedUp(principal string, budgets []directory.Budget) bool {
	return lim.stillApplies(lim.accountOf(principal).lastRefusal.Load(), budgets, time.Minute)
}

// stillApplies reports whether r, which may be nil, is younger than maxAge and came from one of the budgets.
func (lim *Limiter) stillApplies(r *Refusal, budgets []directory.Budget, maxAge time.Duration) bool {
	return r != nil && lim.uptime()-r.at < maxAge && slices.Contains(budgets, r.Budget)
}

package budget

import (
	"context"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
)

// actors is a node's state for the per-actor budgets of one principal. Actors get no slices, so the node keeps
// only the people who are paid for.
type actors struct {
	paid         atomic.Pointer[paid] // keyed by the sum of the person's and the actor's hash
	backoffUntil atomic.Int64
	mu           sync.Mutex // held while paid is replaced
}

// ChargeActor is [Gate.Charge] for the budgets of one actor, who is named by a keyed hash.
func (g *Gate) ChargeActor(ctx context.Context, principal string, actor uint64, budgets []directory.Budget, people directory.Persons) error {
	a := g.accountOf(principal)
	if a.actors.hasPaid(actor, budgets, people, g.uptime()) {
		return nil
	}
	return a.noteActor(a.chargeActor(ctx, actor, budgets, distinct(people)))
}

// CheckActor returns the refusal that [Gate.ChargeActor] would get, as far as this node knows.
// It charges nobody.
func (g *Gate) CheckActor(principal string, actor uint64, budgets []directory.Budget, people directory.Persons) error {
	people = distinct(people)
	err := oversized(budgets, people)
	if answer := g.directory.Spending().PredictActor(principal, actorText(actor), budgets, people); err == nil && answer.Wait > 0 {
		err = refusal(answer)
	}
	return g.accountOf(principal).noteActor(err)
}

func (a *account) noteActor(err error) error {
	if over, refused := err.(*Exceeded); refused {
		over.Actor = true
	}
	return a.note(err)
}

func distinct(people directory.Persons) directory.Persons {
	return slices.Compact(slices.Sorted(slices.Values(people)))
}

func actorText(actor uint64) string { return strconv.FormatUint(actor, 16) }

func (a *account) chargeActor(ctx context.Context, actor uint64, budgets []directory.Budget, people directory.Persons) error {
	if err := oversized(budgets, people); err != nil {
		return err
	}
	g, term := a.gate, termOf(budgets)
	claim := directory.Claim{Principal: a.principal, Actor: actorText(actor), Seq: 1, Want: people, For: term.Milliseconds()}
	for ctx.Err() == nil {
		sent := g.uptime()
		if int64(sent) < a.actors.backoffUntil.Load() {
			if answer := g.directory.Spending().PredictActor(a.principal, claim.Actor, budgets, people); answer.Wait > 0 {
				return refusal(answer)
			}
		}
		g.claims.Add(1)
		switch answer, err := g.directory.Claim(ctx, claim); {
		case err != nil:
			_ = wait.For(ctx, retryPause) // the loop checks ctx
		case answer.Wait > 0:
			a.actors.backoffUntil.Store(int64(g.uptime() + refusalBackoff))
			return refusal(answer)
		case g.uptime() < sent+term:
			a.actors.pay(actor, budgets, people, sent, g.MaxBytes)
			return nil
		}
	}
	return cloakroom.ErrBudgetUnavailable
}

func (a *actors) hasPaid(actor uint64, budgets []directory.Budget, people directory.Persons, now time.Duration) bool {
	p := a.paid.Load()
	if p == nil || !slices.Equal(budgets, p.budgets) {
		return len(people) == 0
	}
	step, current := p.current(now)
	if !current {
		a.mu.Lock()
		step = p.advance(now)
		a.mu.Unlock()
	}
	return !slices.ContainsFunc(people, func(person uint64) bool { return p.left(person+actor, step) == 0 })
}

// pay marks the people of a granted claim as paid for, until one term after the claim was sent.
func (a *actors) pay(actor uint64, budgets []directory.Budget, people directory.Persons, sent time.Duration, maxBytes int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p, term := a.paid.Load(), termOf(budgets)
	if p == nil || !slices.Equal(budgets, p.budgets) {
		p = &paid{budgets, newRecent(term/stepsInTerm, maxBytes)}
		a.paid.Store(p)
	}
	if steps := p.stepAt(sent+term) - p.advance(sent); steps > 0 {
		for _, person := range people {
			p.put(person+actor, int(steps))
		}
	}
}

// dropExpired forgets the people of a principal that has fallen idle.
func (a *actors) dropExpired(now time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if p := a.paid.Load(); p != nil && p.stepAt(now) > p.step.Load()+stepsInTerm {
		a.paid.Store(nil)
	}
}

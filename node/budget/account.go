package budget

import (
	"context"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/feature"
	"cloakroom/internal/wait"
)

const (
	// retryPause is the wait between a failed claim and the next.
	retryPause = 50 * time.Millisecond
	// refusalBackoff is how long a node avoids claims after a refusal. Otherwise a caller over its budget
	// could cause a write to the directory with every request.
	refusalBackoff = time.Second
)

// account is one node's state for one kind of budgets of one principal.
type account struct {
	gate      *Gate
	principal string
	kind      directory.BudgetKind
	writes    writeWatch
	refusals  atomic.Uint64
	refused   [2]atomic.Pointer[Refusal] // the latest refusal of the principal, and the latest of one of its actors
	names     names
	actors    actors
	counters  atomic.Pointer[[]*counter] // one for each list of window lengths in use; never nil

	// turn is a lock that allows one claim at a time. Only its holder may change counters and the fields below.
	turn         chan struct{}
	seq          uint64
	backoffUntil time.Duration
}

func newAccount(g *Gate, principal string, kind directory.BudgetKind) *account {
	a := &account{gate: g, principal: principal, kind: kind, turn: make(chan struct{}, 1)}
	a.names.maxBytes, a.names.refill = g.MaxBytes, a.askForRefill
	a.actors.turn, a.actors.waiting = make(chan struct{}, 1), make(chan *waitingClaim)
	a.counters.Store(new([]*counter))
	return a
}

func (a *account) askForRefill() {
	select {
	case a.gate.low <- a:
	default: // a request will claim when the slice is empty
	}
}

// charge counts all of the people, or none.
func (a *account) charge(ctx context.Context, budgets []directory.Budget, people directory.Persons) error {
	if directory.AllLarge(budgets) && feature.Level(a.gate.directory.Level()).LargeBudgets() {
		return a.chargeLarge(ctx, budgets, people)
	}
	return a.chargeByHash(ctx, budgets, people)
}

// chargeLarge charges people to large budgets, for which the node tells the directory only how many it has shown. If the
// directory allows no higher count, chargeLarge falls back to sending the hashes of the new people.
func (a *account) chargeLarge(ctx context.Context, budgets []directory.Budget, people directory.Persons) error {
	if a.count(ctx, budgets, people) {
		return nil
	}
	var known, others directory.Persons
	c := a.counterFor(budgets)
	for _, person := range people {
		if c != nil && c.knows(person) {
			known = append(known, person)
		} else {
			others = append(others, person)
		}
	}
	if err := a.chargeByHash(ctx, budgets, others); err != nil || len(known) == 0 || a.count(ctx, budgets, known) {
		return err
	}
	return a.chargeByHash(ctx, budgets, known)
}

func (a *account) counterFor(budgets []directory.Budget) *counter {
	for _, c := range *a.counters.Load() {
		if c.hasWindowsOf(budgets) {
			return c
		}
	}
	return nil
}

// count charges the people to this node's counter, and reports whether that succeeded. It claims more places
// from the directory if necessary.
func (a *account) count(ctx context.Context, budgets []directory.Budget, people directory.Persons) bool {
	uptime := a.gate.uptime
	if c := a.counterFor(budgets); c != nil {
		if c.hasCounted(budgets, people, uptime) || c.count(budgets, people, uptime) {
			return true
		}
		if int64(uptime()) < c.retryAt.Load() {
			return false
		}
	}
	if !a.takeTurn(ctx, budgets) {
		return false
	}
	defer a.endTurn()
	c := a.counterFor(budgets)
	if c == nil {
		c = newCounter(budgets, a.gate.MaxBytes, a.askForRefill)
		a.counters.Store(new(append(slices.Clone(*a.counters.Load()), c)))
	}
	for !c.count(budgets, people, uptime) {
		now := uptime()
		if ctx.Err() != nil || int64(now) < c.retryAt.Load() {
			return false
		}
		claim := c.claimFor(budgets, people, now)
		answer, err := a.send(ctx, &claim)
		if err != nil {
			_ = wait.For(ctx, retryPause) // the loop checks ctx
			continue
		}
		c.receive(budgets, &claim, now, answer)
		if answer.Refused || answer.Slice < claim.Need {
			c.retryAt.Store(int64(uptime() + min(refusalBackoff, termOf(budgets)/4)))
		}
	}
	return true
}

// chargeByHash asks the directory until it has granted or refused the people, or ctx ends.
func (a *account) chargeByHash(ctx context.Context, budgets []directory.Budget, people directory.Persons) error {
	uptime := a.gate.uptime
	if a.names.hasPaid(budgets, people, uptime) || a.names.pay(budgets, people, uptime) {
		return nil
	}
	people = distinct(people)
	if err := oversized(budgets, people); err != nil {
		return err
	}
	if !a.takeTurn(ctx, budgets) {
		return cloakroom.ErrBudgetUnavailable
	}
	defer a.endTurn()
	for !a.names.pay(budgets, people, uptime) {
		if ctx.Err() != nil {
			return cloakroom.ErrBudgetUnavailable
		}
		if uptime() < a.backoffUntil {
			if answer := a.gate.directory.Spending().Predict(a.kind.Account(a.principal), budgets, people); answer.Wait > 0 {
				return refusal(answer)
			}
		}
		claim := a.names.claimFor(budgets, people)
		switch answer, err := a.sendNames(ctx, &claim); {
		case err != nil:
			_ = wait.For(ctx, retryPause) // the loop checks ctx
		case answer.Wait > 0 && claim.Keep == 0: // with Keep > 0, the node's unused slice may be the cause, so retry
			a.backoffUntil = uptime() + refusalBackoff
			return refusal(answer)
		}
	}
	return nil
}

// takeTurn waits until the caller may send claims, and returns false if ctx ends first. It releases the leases
// for any other list of budgets, because their places would count against the next claim.
func (a *account) takeTurn(ctx context.Context, budgets []directory.Budget) bool {
	select {
	case a.turn <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	for _, c := range *a.counters.Load() {
		if l := c.lease.Load(); l != nil && !slices.Equal(l.budgets, budgets) {
			c.end()
			a.sendCounts(ctx, c)
		}
	}
	return true
}

func (a *account) endTurn() { <-a.turn }

// release stops using the slice and the leases, and tells the directory.
func (a *account) release(ctx context.Context) {
	if !a.takeTurn(ctx, nil) { // this also releases all leases
		return
	}
	defer a.endTurn()
	if claim, due := a.names.report(math.MaxInt64); due && ctx.Err() == nil {
		_, _ = a.sendNames(ctx, &claim) // after a failure, the slice counts as spent
	}
}

// maintain sends the claims that no request waits for: refills, and reports if they are due. It
// ignores failures, because the next report repeats what is still due.
func (a *account) maintain(ctx context.Context, report bool) {
	select {
	case a.turn <- struct{}{}:
		defer a.endTurn()
	default:
		return // a request is sending a claim
	}
	claim, due := directory.Claim{}, false
	if report {
		claim, due = a.names.report(a.gate.uptime())
	} else {
		claim, due = a.names.refillClaim()
	}
	if due && ctx.Err() == nil {
		_, _ = a.sendNames(ctx, &claim)
	}
	counters := *a.counters.Load()
	for _, c := range counters {
		a.sendCounts(ctx, c)
		if c.lease.Load() == nil {
			a.sendCounts(ctx, c) // releases a lease that was not renewed
		}
	}
	if slices.ContainsFunc(counters, (*counter).idle) {
		a.counters.Store(new(slices.DeleteFunc(slices.Clone(counters), (*counter).idle)))
	}
}

// sendCounts sends the counter's background claim, if one is due.
func (a *account) sendCounts(ctx context.Context, c *counter) {
	var budgets []directory.Budget
	if l := c.lease.Load(); l != nil {
		budgets = l.budgets
	}
	now := a.gate.uptime()
	if claim, due := c.next(now); due && ctx.Err() == nil {
		if answer, err := a.send(ctx, &claim); err == nil {
			c.receive(budgets, &claim, now, answer)
		}
	}
}

func (a *account) sendNames(ctx context.Context, claim *directory.Claim) (directory.Allowance, error) {
	now := a.gate.uptime()
	answer, err := a.send(ctx, claim)
	if err == nil {
		a.names.receive(claim, now, answer)
	}
	return answer, err
}

func (a *account) send(ctx context.Context, claim *directory.Claim) (directory.Allowance, error) {
	a.seq++
	a.gate.claims.Add(1)
	claim.Principal, claim.Kind, claim.Seq = a.principal, a.kind, a.seq
	return a.gate.directory.Claim(ctx, *claim)
}

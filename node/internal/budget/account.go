package budget

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
)

const (
	// retryPause is the wait between a failed debit and the next.
	retryPause = 50 * time.Millisecond
	// debitTimeout limits a debit whose answer got lost. It is far longer than a commit on a slow disk.
	debitTimeout = 15 * time.Second
	// refusalBackoff is how long a node avoids debits after a refusal. Otherwise a caller over its budget
	// could cause a write to the directory with every request.
	refusalBackoff = time.Second
)

// account is one node's state for one kind of budgets of one principal.
type account struct {
	limiter   *Limiter
	principal string
	kind      directory.BudgetKind
	writes    writeWatch
	refusals  atomic.Uint64
	names     names
	actors    actors
	queue     queue
	counters  atomic.Pointer[[]*counter] // one for each list of window lengths in use; never nil

	lastRefusal      atomic.Pointer[Refusal] // by a budget of the principal
	lastActorRefusal atomic.Pointer[Refusal] // by a budget of one of its actors

	// turn is a lock that allows one debit at a time. Only its holder may change counters and the fields below.
	turn         chan struct{}
	seq          uint64
	backoffUntil time.Duration
}

func newAccount(lim *Limiter, principal string, kind directory.BudgetKind) *account {
	a := &account{limiter: lim, principal: principal, kind: kind, turn: make(chan struct{}, 1)}
	a.names.maxBytes = lim.MaxBytes
	a.names.askForRefill = a.askForRefill
	a.actors.turn = make(chan struct{}, 1)
	a.actors.waiting = make(chan *waitingDebit)
	a.counters.Store(new([]*counter))
	return a
}

// charge counts all of the people, or none.
func (a *account) charge(ctx context.Context, budgets []directory.Budget, people directory.Persons) error {
	if directory.AllLarge(budgets) {
		return a.chargeLarge(ctx, budgets, people)
	}
	return a.chargeByHash(ctx, budgets, people)
}

// chargeLarge charges people to large budgets, for which the node tells the directory only how many it has shown. If
// the directory allows no higher count, chargeLarge falls back to sending the hashes of the new people.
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
	if err := a.chargeByHash(ctx, budgets, others); err != nil {
		return err
	}
	if len(known) == 0 || a.count(ctx, budgets, known) {
		return nil
	}
	return a.chargeByHash(ctx, budgets, known)
}

// counterFor returns the counter whose windows have the lengths of these budgets, or nil.
func (a *account) counterFor(budgets []directory.Budget) *counter {
	for _, c := range *a.counters.Load() {
		if c.hasWindowsOf(budgets) {
			return c
		}
	}
	return nil
}

// count charges the people to this node's [counter], and reports whether that succeeded. If the node's allowance is too
// small, it asks the directory for more. That debit outlives ctx, or callers with short deadlines would never get an
// allowance.
func (a *account) count(ctx context.Context, budgets []directory.Budget, people directory.Persons) bool {
	uptime := a.limiter.uptime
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
	counted := make(chan bool, 1)
	own := slices.Clone(people) // the caller reuses people when it has given up
	a.limiter.tasks.start(func(background context.Context) {
		defer a.endTurn()
		counted <- a.debitAndCount(background, ctx.Err, budgets, own)
	})
	select {
	case ok := <-counted:
		return ok
	case <-ctx.Done():
		return false
	}
}

// debitAndCount sends debits until the counter covers the people, and reports whether it has counted them. It gives
// up between two debits if requestErr returns an error. The caller holds the turn.
func (a *account) debitAndCount(
	ctx context.Context, requestErr func() error, budgets []directory.Budget, people directory.Persons,
) bool {
	uptime := a.limiter.uptime
	c := a.counterFor(budgets)
	if c == nil {
		c = newCounter(budgets, a.limiter.MaxBytes, a.askForRefill)
		counters := append(slices.Clone(*a.counters.Load()), c)
		a.counters.Store(&counters)
	}
	for requestErr() == nil {
		if c.count(budgets, people, uptime) {
			return true
		}
		now := uptime()
		if int64(now) < c.retryAt.Load() {
			return false
		}
		debit := c.debitFor(budgets, people, now)
		answer, err := a.send(ctx, &debit)
		if err != nil {
			if !awaitRetry(ctx, err) {
				return false
			}
			continue
		}
		c.receive(budgets, &debit, now, answer)
		if answer.Refused || answer.Slice < debit.Need {
			c.retryAt.Store(int64(uptime() + min(refusalBackoff, termOf(budgets)/4)))
		}
	}
	return false
}

// awaitRetry pauses after a debit has failed with err, and reports whether another debit may succeed.
func awaitRetry(ctx context.Context, err error) bool {
	return !errors.Is(err, cloakroom.ErrBudgetUnavailable) && wait.For(ctx, retryPause) == nil
}

// chargeByHash asks the directory until it has granted or refused the people, or ctx ends.
func (a *account) chargeByHash(ctx context.Context, budgets []directory.Budget, people directory.Persons) error {
	uptime := a.limiter.uptime
	if a.names.hasPaid(budgets, people, uptime) || a.names.pay(budgets, people, uptime) {
		return nil
	}
	people = distinct(people)
	if err := oversized(budgets, people); err != nil {
		return err
	}
	return a.await(ctx, budgets, people)
}

// takeTurn waits until the caller may send debits, and returns false if ctx ends first. It releases the leases
// for any other list of budgets, because their places would count against the next debit.
func (a *account) takeTurn(ctx context.Context, budgets []directory.Budget) bool {
	select {
	case a.turn <- struct{}{}:
	case <-ctx.Done():
		return false
	}
	a.releaseOtherLeases(ctx, budgets)
	return true
}

// releaseOtherLeases gives back each [lease] that is for another list of budgets, because its unused allowance would
// count against the next debit. The caller holds a.turn.
func (a *account) releaseOtherLeases(ctx context.Context, budgets []directory.Budget) {
	for _, c := range *a.counters.Load() {
		if l := c.lease.Load(); l != nil && !slices.Equal(l.budgets, budgets) {
			c.end()
			a.sendCounts(ctx, c)
		}
	}
}

func (a *account) endTurn() { <-a.turn }

// release gives the node's unused allowance ([slice]) and each [lease] back to the directory.
func (a *account) release(ctx context.Context) {
	if !a.takeTurn(ctx, nil) { // this also releases all leases
		return
	}
	defer a.endTurn()
	if debit, due := a.names.report(math.MaxInt64); due && ctx.Err() == nil {
		_, _ = a.sendNames(ctx, &debit) // after a failure, the slice counts as spent
	}
}

// report sends the reports that are due. It ignores failures, because the next report repeats what is still due.
func (a *account) report(ctx context.Context) {
	select {
	case a.turn <- struct{}{}:
		defer a.endTurn()
	default:
		return // another debit is in flight
	}
	if debit, due := a.names.report(a.limiter.uptime()); due && ctx.Err() == nil {
		_, _ = a.sendNames(ctx, &debit)
	}
	a.maintainCounters(ctx)
}

// refillSlices refills the slices for which a request has asked. After a failure, the next request asks again.
func (a *account) refillSlices(ctx context.Context) {
	if debit, due := a.names.refillDebit(a.limiter.uptime()); due {
		if _, err := a.sendNames(ctx, &debit); err != nil {
			awaitRetry(ctx, err)
		}
	}
	a.maintainCounters(ctx)
}

// maintainCounters sends the background debits of the counters, and drops idle counters.
func (a *account) maintainCounters(ctx context.Context) {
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

// sendCounts sends the counter's background debit, if one is due.
func (a *account) sendCounts(ctx context.Context, c *counter) {
	var budgets []directory.Budget
	if l := c.lease.Load(); l != nil {
		budgets = l.budgets
	}
	now := a.limiter.uptime()
	if debit, due := c.next(now); due && ctx.Err() == nil {
		if answer, err := a.send(ctx, &debit); err == nil {
			c.receive(budgets, &debit, now, answer)
		}
	}
}

// sendNames sends a debit that names people by their hashes, and applies the answer. The caller holds the turn.
func (a *account) sendNames(ctx context.Context, debit *directory.Debit) (directory.Allowance, error) {
	now := a.limiter.uptime()
	answer, err := a.send(ctx, debit)
	if err == nil {
		a.names.receive(debit, now, a.limiter.uptime()-now, answer)
	}
	return answer, err
}

// send sends a debit with the account's next sequence number. The caller holds the turn.
func (a *account) send(ctx context.Context, debit *directory.Debit) (directory.Allowance, error) {
	a.seq++
	debit.Principal = a.principal
	debit.Kind = a.kind
	debit.Seq = a.seq
	return a.limiter.debit(ctx, *debit)
}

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
)

// actors is a node's state for the per-actor budgets of one principal. Actors get no slices, so the node keeps
// only the people who are paid for.
type actors struct {
	paid         atomic.Pointer[paid] // keyed by the sum of the person's and the actor's hash
	backoffUntil atomic.Int64
	mu           sync.Mutex // held while paid is replaced

	turn    chan struct{}      // a lock that allows one debit for many actors at a time
	waiting chan *waitingDebit // unbuffered; the holder of turn receives other debits here and sends them with its own
}

// waitingDebit is an actor's debit that another request may send.
type waitingDebit struct {
	directory.Debit
	answer directory.Allowance
	done   chan error // capacity 1; answer is set before the send on done
}

// ChargeActor is [Limiter.Charge] for the budgets of one actor, who is named by a keyed hash.
func (lim *Limiter) ChargeActor(
	ctx context.Context, principal string, actor uint64, budgets []directory.Budget, people directory.Persons,
) error {
	a := lim.accountOf(principal)
	if a.actors.hasPaid(actor, budgets, people, lim.uptime()) {
		return nil
	}
	return a.noteActor(a.chargeActor(ctx, actor, budgets, distinct(people)))
}

// CheckActor returns the refusal that [Limiter.ChargeActor] would get, as far as this node knows.
// It charges nobody.
func (lim *Limiter) CheckActor(principal string, actor uint64, budgets []directory.Budget, people directory.Persons) error {
	people = distinct(people)
	err := oversized(budgets, people)
	answer := lim.directory.Spending().PredictActor(principal, actorText(actor), budgets, people)
	if err == nil && answer.Wait > 0 {
		err = refusal(answer)
	}
	return lim.accountOf(principal).noteActor(err)
}

// noteActor is [account.note] for the charge of an actor.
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

// chargeActor asks the directory until it has granted or refused the people, who must be distinct, or ctx ends.
func (a *account) chargeActor(
	ctx context.Context, actor uint64, budgets []directory.Budget, people directory.Persons,
) error {
	if err := oversized(budgets, people); err != nil {
		return err
	}
	lim := a.limiter
	term := termOf(budgets)
	debit := directory.Debit{
		Principal: a.principal,
		Actor:     actorText(actor),
		Seq:       1,
		Want:      people,
		For:       term.Milliseconds(),
	}
	for ctx.Err() == nil {
		sent := lim.uptime()
		if int64(sent) < a.actors.backoffUntil.Load() {
			answer := lim.directory.Spending().PredictActor(a.principal, debit.Actor, budgets, people)
			if answer.Wait > 0 {
				return refusal(answer)
			}
		}
		switch answer, err := a.sendActor(ctx, debit); {
		case err != nil:
			if !awaitRetry(ctx, err) {
				return cloakroom.ErrBudgetUnavailable
			}
		case answer.Wait > 0:
			a.actors.backoffUntil.Store(int64(lim.uptime() + refusalBackoff))
			return refusal(answer)
		case lim.uptime() < sent+term: // a later answer has expired, so the debit is sent again
			a.actors.pay(actor, budgets, people, sent, lim.MaxBytes)
			return nil
		}
	}
	return cloakroom.ErrBudgetUnavailable
}

// sendActor sends an actor's debit. Debits that arrive while one is in flight are sent together.
func (a *account) sendActor(ctx context.Context, debit directory.Debit) (directory.Allowance, error) {
	if len(debit.Want) > cloakroom.MaxResolveIDs {
		return a.limiter.debit(ctx, debit)
	}
	own := &waitingDebit{Debit: debit, done: make(chan error, 1)}
	select {
	case a.actors.waiting <- own:
	case a.actors.turn <- struct{}{}:
		a.limiter.tasks.start(func(ctx context.Context) { // the others must not lose their debit if this request ends
			a.sendTogether(ctx, own)
			<-a.actors.turn
		})
	case <-ctx.Done():
	}
	select {
	case err := <-own.done:
		return own.answer, err
	case <-ctx.Done():
		return directory.Allowance{}, ctx.Err()
	}
}

// takeWaiting returns first and the debits that wait now, as many as can be sent together.
func (a *actors) takeWaiting(first *waitingDebit) []*waitingDebit {
	const maxActors = 64   // so that the answer fits a result
	const maxPeople = 8192 // so that the debit fits a log entry
	all := []*waitingDebit{first}
	people := len(first.Want)
	for len(all) < maxActors && people < maxPeople {
		select {
		case next := <-a.waiting:
			all = append(all, next)
			people += len(next.Want)
		default:
			return all
		}
	}
	return all
}

// sendTogether sends one debit for first and for those that wait, and gives each its answer.
func (a *account) sendTogether(ctx context.Context, first *waitingDebit) {
	all := a.actors.takeWaiting(first)
	debit := directory.Debit{Principal: a.principal, Seq: 1}
	for _, c := range all {
		debit.Actors = append(debit.Actors, directory.ActorWant{Actor: c.Actor, Want: c.Want})
		debit.For = max(debit.For, c.For)
	}
	answer, err := a.limiter.debit(ctx, debit)
	for i, c := range all {
		if err == nil {
			c.answer = answer.Actors[i]
		}
		c.done <- err
	}
}

// hasPaid reports whether the directory has granted all of the people to this actor so recently that they need no new
// debit. All actors share one set, keyed by the sum of the person's and the actor's hash.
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

// pay notes that the directory has granted the people to the actor, so that they need no new debit while this one is
// valid ([termOf]). sent is the uptime at which it was sent.
func (a *actors) pay(
	actor uint64, budgets []directory.Budget, people directory.Persons, sent time.Duration, maxBytes int,
) {
	a.mu.Lock()
	defer a.mu.Unlock()
	p := a.paid.Load()
	term := termOf(budgets)
	if p == nil || !slices.Equal(budgets, p.budgets) {
		p = &paid{budgets, newRecent(term/stepsInTerm, maxBytes)}
		a.paid.Store(p)
	}
	step := p.advance(sent)
	if steps := p.stepAt(sent+term) - step; steps > 0 {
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

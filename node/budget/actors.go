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
	"cloakroom/internal/feature"
)

// actors is a node's state for the per-actor budgets of one principal. Actors get no slices, so the node keeps
// only the people who are paid for.
type actors struct {
	paid         atomic.Pointer[paid] // keyed by the sum of the person's and the actor's hash
	backoffUntil atomic.Int64
	mu           sync.Mutex // held while paid is replaced

	turn    chan struct{}      // a lock that allows one claim for many actors at a time
	waiting chan *waitingClaim // unbuffered; the holder of turn receives other claims here and sends them with its own
}

// waitingClaim is an actor's claim that another request may send.
type waitingClaim struct {
	directory.Claim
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
	claim := directory.Claim{
		Principal: a.principal,
		Actor:     actorText(actor),
		Seq:       1,
		Want:      people,
		For:       term.Milliseconds(),
	}
	for ctx.Err() == nil {
		sent := lim.uptime()
		if int64(sent) < a.actors.backoffUntil.Load() {
			answer := lim.directory.Spending().PredictActor(a.principal, claim.Actor, budgets, people)
			if answer.Wait > 0 {
				return refusal(answer)
			}
		}
		switch answer, err := a.sendActor(ctx, claim); {
		case err != nil:
			if !awaitRetry(ctx, err) {
				return cloakroom.ErrBudgetUnavailable
			}
		case answer.Wait > 0:
			a.actors.backoffUntil.Store(int64(lim.uptime() + refusalBackoff))
			return refusal(answer)
		case lim.uptime() < sent+term: // a later answer has expired, so the claim is sent again
			a.actors.pay(actor, budgets, people, sent, lim.MaxBytes)
			return nil
		}
	}
	return cloakroom.ErrBudgetUnavailable
}

// sendActor sends an actor's claim. From cluster level 3 on, claims that arrive while one is in flight are sent
// together.
func (a *account) sendActor(ctx context.Context, claim directory.Claim) (directory.Allowance, error) {
	if !feature.Level(a.limiter.directory.Level()).PackedActors() || len(claim.Want) > cloakroom.MaxResolveIDs {
		return a.limiter.claim(ctx, claim)
	}
	own := &waitingClaim{Claim: claim, done: make(chan error, 1)}
	select {
	case a.actors.waiting <- own:
	case a.actors.turn <- struct{}{}:
		a.limiter.tasks.start(func(ctx context.Context) { // the others must not lose their claim if this request ends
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

// takeWaiting returns first and the claims that wait now, as many as can be sent together.
func (a *actors) takeWaiting(first *waitingClaim) []*waitingClaim {
	const maxActors = 64   // so that the answer fits a result
	const maxPeople = 8192 // so that the claim fits a log entry
	all := []*waitingClaim{first}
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

// sendTogether sends one claim for first and for those that wait, and gives each its answer.
func (a *account) sendTogether(ctx context.Context, first *waitingClaim) {
	all := a.actors.takeWaiting(first)
	claim := directory.Claim{Principal: a.principal, Seq: 1}
	for _, c := range all {
		claim.Actors = append(claim.Actors, directory.ActorWant{Actor: c.Actor, Want: c.Want})
		claim.For = max(claim.For, c.For)
	}
	answer, err := a.limiter.claim(ctx, claim)
	for i, c := range all {
		if err == nil {
			c.answer = answer.Actors[i]
		}
		c.done <- err
	}
}

// hasPaid reports whether the directory has granted all of the people to this actor so recently that they need no new
// claim. All actors share one set, keyed by the sum of the person's and the actor's hash.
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

// pay notes that the directory has granted the people to the actor, so that they need no new claim while this one is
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

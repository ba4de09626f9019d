package budget

import (
	"context"
	"slices"
	"sync"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// maxSharedPeople limits the people of requests that share a debit, so that the debit fits a log entry.
const maxSharedPeople = 8192

// queue holds the work for an account's sender: the goroutine that sends debits for waiting requests and refills
// slices. The sender runs only while there is work.
type queue struct {
	mu        sync.Mutex // no lock of names or of a counter is taken while it is held
	arrived   []*request
	refillDue bool
	sending   bool
}

// request is a charge that waits for a debit.
type request struct {
	budgets []directory.Budget
	people  directory.Persons // distinct
	err     func() error      // not nil once the caller has given up
	alone   bool              // a debit that it shared was refused
	done    chan error        // capacity 1
}

// await queues a charge for [account.runSender], and waits for the result. The caller must not reuse people.
func (a *account) await(ctx context.Context, budgets []directory.Budget, people directory.Persons) error {
	r := &request{budgets: budgets, people: people, err: ctx.Err, done: make(chan error, 1)}
	a.queue.mu.Lock()
	a.queue.arrived = append(a.queue.arrived, r)
	a.startSenderLocked()
	a.queue.mu.Unlock()
	select {
	case err := <-r.done:
		return err
	case <-ctx.Done():
		return cloakroom.ErrBudgetUnavailable
	}
}

// askForRefill has [account.runSender] renew the node's allowance in the background.
func (a *account) askForRefill() {
	a.queue.mu.Lock()
	defer a.queue.mu.Unlock()
	a.queue.refillDue = true
	a.startSenderLocked()
}

func (a *account) startSenderLocked() {
	if !a.queue.sending {
		a.queue.sending = true
		a.limiter.tasks.start(a.runSender)
	}
}

// next adds the new requests to waiting. If none waits, it reports whether a refill is due. Without either, the
// sender must end.
func (q *queue) next(waiting []*request) (all []*request, refillDue bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	waiting = append(waiting, q.arrived...)
	q.arrived = nil
	if len(waiting) > 0 {
		return waiting, false
	}
	refillDue = q.refillDue
	q.refillDue = false
	q.sending = refillDue
	return nil, refillDue
}

// runSender sends debits until the queue is empty.
func (a *account) runSender(ctx context.Context) {
	var waiting []*request
	for working := true; working; {
		a.turn <- struct{}{}
		var refillDue bool
		waiting, refillDue = a.queue.next(waiting)
		switch {
		case len(waiting) > 0:
			waiting = a.serve(ctx, waiting)
		case refillDue:
			a.refillSlices(ctx)
		default:
			working = false
		}
		a.endTurn()
	}
}

// serve answers the requests that this node's allowance covers. For as many of the others as can share it, it sends
// one debit, which asks the directory to count their people against the budgets. It returns the requests that still
// wait, and is then called again with those.
func (a *account) serve(ctx context.Context, waiting []*request) []*request {
	waiting = slices.DeleteFunc(waiting, a.answerLocally)
	if len(waiting) == 0 {
		return nil
	}
	first := waiting[0]
	a.releaseOtherLeases(ctx, first.budgets)
	sharing, people := shareDebit(waiting)
	debit := a.names.debitFor(first.budgets, people)
	answer, err := a.sendNames(ctx, &debit)
	if err != nil {
		if awaitRetry(ctx, err) {
			return waiting
		}
		for _, r := range waiting {
			r.done <- cloakroom.ErrBudgetUnavailable
		}
		return nil
	}
	granted := answer.Wait == 0
	switch {
	case granted: // the allowance now covers the sharing requests, and perhaps others
		return slices.DeleteFunc(waiting, a.answerLocally)
	case len(sharing) > 1: // they do not fit together, but some may fit alone
		for _, r := range sharing {
			r.alone = true
		}
		return waiting
	case debit.Keep != 0: // the node has kept unused allowance, which may have caused the refusal, so it asks again
		return waiting
	}
	a.backoffUntil = a.limiter.uptime() + refusalBackoff
	first.done <- refusal(answer)
	return waiting[1:]
}

// answerLocally answers r if that needs no debit, and reports whether r is finished. Shortly after a refusal it trusts
// this node's replica of the directory to refuse, so that a caller over its budget cannot cause a write with every
// request.
func (a *account) answerLocally(r *request) bool {
	if r.err() != nil {
		return true
	}
	if a.names.pay(r.budgets, r.people, a.limiter.uptime) {
		r.done <- nil
		return true
	}
	if a.limiter.uptime() < a.backoffUntil {
		answer := a.limiter.directory.Spending().Predict(a.kind.Account(a.principal), r.budgets, r.people)
		if answer.Wait > 0 {
			r.done <- refusal(answer)
			return true
		}
	}
	return false
}

// shareDebit returns the first requests that can share a debit, at least one, and their distinct people.
func shareDebit(waiting []*request) ([]*request, directory.Persons) {
	first := waiting[0]
	people := slices.Clone(first.people)
	count := 1
	for _, r := range waiting[1:] {
		fits := len(people)+len(r.people) <= maxSharedPeople
		if first.alone || !fits || !slices.Equal(r.budgets, first.budgets) {
			break
		}
		people = append(people, r.people...)
		count++
	}
	return waiting[:count], distinct(people)
}

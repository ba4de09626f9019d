package budget

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
)

const (
	// stepsInTerm is the number of time steps in a term. Entries in the set of paid people expire only at a step.
	stepsInTerm = 32
	// slowDebit is the duration of a debit above which half a slice may not last until a refill has arrived.
	slowDebit = 50 * time.Millisecond
)

// termOf returns the term, which is how long a debit is valid. A person counts for up to one term longer than the
// window, so the term is only a thirtieth of the shortest window, within limits.
func termOf(budgets []directory.Budget) time.Duration {
	return min(max(budgets[0].Window()/30, time.Second), directory.MaxTerm)
}

// slice is a number of people that the directory lets a node show without asking.
type slice struct {
	left     int
	refillAt int           // fewer places than this trigger a refill; 0: there is no slice
	ends     time.Duration // uptime at which the slice expires
	renewAt  time.Duration // a use after this uptime triggers a refill
}

// receive updates the slice after a debit, for which the directory has granted people places. sent is the uptime at
// which the debit was sent. Those places include debit.Keep, of which requests may have spent some since then.
func (s *slice) receive(debit *directory.Debit, sent time.Duration, people int) {
	s.left = max(s.left+people-debit.Keep, 0)
	s.refillAt = people / 2
	length := time.Duration(debit.For) * time.Millisecond
	s.ends = max(s.ends, sent+length)
	s.renewAt = max(s.renewAt, sent+length/2)
}

// low reports whether the slice should be refilled, because few places or little time are left.
func (s *slice) low(now time.Duration) bool {
	return s.refillAt > 0 && (s.left < s.refillAt || now >= s.renewAt)
}

// names is a node's state for the budgets that are charged by hash: the directory knows each person's hash.
type names struct {
	maxBytes     int
	askForRefill func() // does not wait: the debit is sent in the background
	paid         atomic.Pointer[paid]

	mu sync.Mutex
	slice
	spent     directory.Persons // paid from the slice, and not yet confirmed by the directory
	reserved  int               // the most that the directory may have reserved for this node
	reportAt  time.Duration     // uptime before which no report is sent
	refillDue bool              // a refill was asked for
	latest    uint64            // a person of the latest request that found the slice low
}

// paid holds the people who may be shown without a further debit.
type paid struct {
	budgets []directory.Budget
	*recent
}

// has reports whether a person is paid for in the set's latest step. p may be nil.
func (p *paid) has(person uint64) bool {
	return p != nil && p.left(person, p.step.Load()) > 0
}

// hasPaid reports whether all of the people may be shown without a further charge ([paid]). It takes no lock, so it
// also returns false if the set must first be advanced to the current time.
func (n *names) hasPaid(budgets []directory.Budget, people directory.Persons, uptime clock) bool {
	p := n.paid.Load()
	if p == nil {
		return false
	}
	p.people.Prefetch(people)
	step, current := p.current(uptime()) // read the clock while the prefetch runs
	if !current || !slices.Equal(budgets, p.budgets) {
		return false
	}
	for _, person := range people {
		if p.left(person, step) == 0 {
			return false
		}
	}
	return true
}

// pay takes the people who are not [paid] for yet out of the node's allowance ([slice]), without asking the directory.
// If the allowance does not cover them all, it takes none and returns false.
func (n *names) pay(budgets []directory.Budget, people directory.Persons, uptime clock) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	p := n.paid.Load()
	now := uptime()
	if p == nil || !slices.Equal(budgets, p.budgets) {
		return len(people) == 0
	}
	step := p.advance(now)
	before := len(n.spent)
	for _, person := range people {
		if p.left(person, step) == 0 {
			n.spent = append(n.spent, person)
		}
	}
	unpaid := n.spent[before:]
	covered := len(unpaid) <= n.left && now < n.ends
	if len(unpaid) > 0 && !covered {
		n.spent = n.spent[:before]
		return false
	}
	// People who are paid together should not expire together, so each expires up to half a term early, depending on
	// their hash.
	steps := int(p.stepAt(n.ends) - step)
	for _, person := range unpaid {
		early := steps * int(person>>8&0xff) / 512
		p.put(person, steps-early)
	}
	n.left -= len(unpaid)
	if len(people) > 0 && n.low(now) { // hasPaid fails once in each step, so requests for paid people get here too
		n.latest = people[0]
		if !n.refillDue {
			n.refillDue = true
			n.askForRefill()
		}
	}
	return true
}

// debitFor returns what to ask of the directory when this node's allowance does not cover a request. The debit also
// lists the people who are already charged. That costs nothing, and the same request then needs no new debit until
// this one expires.
func (n *names) debitFor(budgets []directory.Budget, people directory.Persons) directory.Debit {
	n.mu.Lock()
	defer n.mu.Unlock()
	if p := n.paid.Load(); p == nil || !slices.Equal(budgets, p.budgets) {
		n.slice = slice{}
		n.paid.Store(&paid{budgets, newRecent(termOf(budgets)/stepsInTerm, n.maxBytes)})
	}
	return n.wanting(people)
}

// refillDebit returns a debit that refills the slice, and whether it is still needed. The directory refills only
// if Want is not empty, so the debit lists one person who is already paid for.
func (n *names) refillDebit(now time.Duration) (directory.Debit, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	needed := n.refillDue && n.low(now)
	n.refillDue = false
	if !needed {
		return directory.Debit{}, false
	}
	return n.wanting(directory.Persons{n.latest}), true
}

// wanting returns a debit that asks for places for the people and for a new slice. n.mu is held.
func (n *names) wanting(people directory.Persons) directory.Debit {
	n.reserved = directory.MaxSlice // assume the largest slice, because the answer may get lost
	return directory.Debit{
		Spent: slices.Clone(n.spent),
		Keep:  n.left,
		Want:  people,
		For:   termOf(n.paid.Load().budgets).Milliseconds(),
	}
}

// report returns a debit that only reports spending, and whether it must be sent.
func (n *names) report(now time.Duration) (directory.Debit, bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now >= n.ends { // all paid people have expired too
		n.slice = slice{}
		n.paid.Store(nil)
	}
	due := n.reserved > n.left && now >= n.reportAt
	return directory.Debit{Spent: slices.Clone(n.spent), Keep: n.left}, due
}

// receive applies the directory's answer to a debit. sent is the uptime at which the debit was sent,
// and took is how long the answer took.
func (n *names) receive(debit *directory.Debit, sent, took time.Duration, answer directory.Allowance) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.spent = slices.Delete(n.spent, 0, len(debit.Spent))
	n.reserved = max(debit.Keep, answer.Slice)
	switch {
	case len(debit.Want) == 0:
		n.spent = append(directory.Persons(nil), n.spent...) // an idle principal keeps no buffer
	case answer.Wait > 0:
		n.left = 0
		n.refillAt = 0
	default:
		n.slice.receive(debit, sent, answer.Slice)
		if took > slowDebit {
			n.refillAt = answer.Slice - answer.Slice/8
			n.reportAt = min(sent+directory.ReportEvery, n.ends)
		}
		p := n.paid.Load()
		step := p.advance(sent)
		if steps := p.stepAt(n.ends) - step; steps > 0 {
			for _, person := range debit.Want {
				p.put(person, int(steps))
			}
		}
	}
}

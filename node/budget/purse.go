package budget

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/hashset"
)

const (
	// termsInWindow is how many terms make the shortest window. A person counts for up to
	// one term longer than the window.
	termsInWindow = 30
	// maxPaid bounds the people that the purses of a node remember, apart from one slice
	// and one request each. A purse that forgets a person only has to claim them again.
	maxPaid = 1 << 19
	// minRefill is the smallest slice that is refilled before it runs out. A smaller one
	// means that the budget is tight, and other nodes may need the places.
	minRefill = 256
)

// purse is what one node holds of one principal's budgets. It is valid for a term.
type purse struct {
	principal string
	uptime    func() time.Duration
	allPaid   *atomic.Int64
	low       chan<- *purse // asks for a refill
	refusals  atomic.Uint64
	term      atomic.Pointer[term] // changes, and gains people, under mu; nil: there is none

	// One claim is under way at a time. Only its sender begins or ends a term.
	turn       chan struct{}
	quietUntil time.Duration

	mu       sync.Mutex
	left     int               // of the slice
	refillAt int               // a smaller rest asks for a refill
	spent    directory.Persons // paid from the slice, and not yet confirmed by the directory
	reserved int               // the most that the directory may have reserved for this node
	seq      uint64
}

// term is a time for which people are paid.
type term struct {
	budgets []directory.Budget // under which it began
	ends    time.Duration      // by uptime
	paid    hashset.Set        // people who may be shown until then
	seen    atomic.Int64       // the latest moment at which it was far from its end; see runs
	began   time.Time
}

func (t *term) holds(budgets []directory.Budget, now time.Duration) bool {
	return t != nil && now < t.ends && slices.Equal(budgets, t.budgets)
}

// runs reports whether the term has not ended. Reading the uptime is a system call, which costs
// 1 µs under load. So until the term's last second, one reading serves as long as Go's monotonic
// clock and the wall clock both stay in the same millisecond. A sleep moves the wall clock.
func (t *term) runs(uptime func() time.Duration) bool {
	now := time.Now()
	moment := now.Sub(t.began).Milliseconds()<<42 ^ now.UnixMilli()
	if t.seen.Load() == moment {
		return true
	}
	left := t.ends - uptime()
	if left > time.Second {
		t.seen.Store(moment)
	}
	return left > 0
}

// hasPaid reports whether all of the people are paid for already. It takes no lock.
func (p *purse) hasPaid(budgets []directory.Budget, people directory.Persons) bool {
	t := p.term.Load()
	if t == nil {
		return false
	}
	t.paid.Prefetch(people)
	if !t.runs(p.uptime) || !slices.Equal(budgets, t.budgets) { // while the memory arrives
		return false
	}
	for _, person := range people {
		if !t.paid.Has(person) {
			return false
		}
	}
	return true
}

// pay reports whether the purse covers all of the people, and pays for the new ones if so.
func (p *purse) pay(budgets []directory.Budget, people directory.Persons) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.term.Load().holds(budgets, p.uptime()) {
		return len(people) == 0
	}
	before := len(p.spent)
	p.spent = p.appendUnpaid(p.spent, people)
	fresh := p.spent[before:]
	if len(fresh) > p.left {
		p.spent = p.spent[:before]
		return false
	}
	p.left -= len(fresh)
	p.remember(fresh)
	if p.left < p.refillAt {
		p.refillAt = 0
		select {
		case p.low <- p:
		default: // a request will claim when the slice is empty
		}
	}
	return true
}

func (p *purse) appendUnpaid(dst, people directory.Persons) directory.Persons {
	paid := &p.term.Load().paid
	for _, person := range people {
		if !paid.Has(person) {
			dst = append(dst, person)
		}
	}
	return dst
}

func (p *purse) remember(people directory.Persons) {
	paid := &p.term.Load().paid
	before := paid.Len()
	for _, person := range people {
		paid.Add(person)
	}
	p.allPaid.Add(int64(paid.Len() - before))
}

// turnTo replaces the term, and so forgets who is paid.
func (p *purse) turnTo(next *term) {
	if old := p.term.Swap(next); old != nil {
		p.allPaid.Add(-int64(old.paid.Len()))
	}
}

// ask returns the claim for people whom the purse does not cover. It begins a new term if
// the last one is over.
func (p *purse) ask(budgets []directory.Budget, people directory.Persons) directory.Claim {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.uptime()
	if t := p.term.Load(); !t.holds(budgets, now) {
		length := min(max(budgets[0].Window()/termsInWindow, time.Second), directory.MaxTerm)
		p.left = 0
		p.turnTo(&term{budgets: budgets, ends: now + length, began: time.Now()})
	}
	p.boundPaid()
	return p.wanting(p.appendUnpaid(nil, people), now)
}

// refill returns a claim that fills the slice up, and whether it is still needed. The directory
// refills only for a claim that wants somebody, so it wants a person who is paid already.
func (p *purse) refill() (directory.Claim, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.uptime()
	if t := p.term.Load(); t == nil || now >= t.ends || p.refillAt > 0 || len(p.spent) == 0 {
		return directory.Claim{}, false
	}
	p.boundPaid()
	return p.wanting(directory.Persons{p.spent[len(p.spent)-1]}, now), true
}

func (p *purse) boundPaid() {
	if t := p.term.Load(); p.allPaid.Load() > maxPaid {
		p.turnTo(&term{budgets: t.budgets, ends: t.ends, began: t.began})
	}
}

// wanting returns the claim for people and a new slice, for the rest of the term.
func (p *purse) wanting(people directory.Persons, now time.Duration) directory.Claim {
	claim := p.nextClaim()
	claim.Want = people
	claim.For = (p.term.Load().ends - now + time.Millisecond - 1).Milliseconds()
	p.reserved = directory.MaxSlice // the answer may get lost
	return claim
}

// report returns a claim that wants nobody, and whether the directory needs it.
func (p *purse) report() (directory.Claim, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if t := p.term.Load(); t != nil && p.uptime() >= t.ends {
		p.left = 0
		p.turnTo(nil)
	}
	return p.nextClaim(), p.reserved > p.left
}

func (p *purse) nextClaim() directory.Claim {
	p.seq++
	return directory.Claim{Principal: p.principal, Seq: p.seq, Spent: slices.Clone(p.spent), Keep: p.left}
}

// receive takes the directory's answer. Other requests may have spent some of claim.Keep
// in the meantime.
func (p *purse) receive(claim *directory.Claim, answer directory.Allowance) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.spent = slices.Delete(p.spent, 0, len(claim.Spent))
	p.reserved = max(claim.Keep, answer.Slice)
	if len(claim.Want) == 0 {
		p.spent = append(directory.Persons(nil), p.spent...) // an idle purse keeps no buffer
		return
	}
	p.left, p.refillAt = max(p.left+answer.Slice-claim.Keep, 0), 0
	if answer.Slice >= minRefill {
		p.refillAt = answer.Slice / 2
	}
	if answer.Wait == 0 {
		p.remember(claim.Want)
	}
}

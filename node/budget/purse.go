package budget

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
)

const (
	// termsInWindow is how many terms make the shortest window. A person counts for up to
	// one term longer than the window.
	termsInWindow = 30
	// maxPaid bounds the people that the purses of a node remember, apart from one slice
	// and one request each. A purse that forgets a person only has to claim them again.
	maxPaid = 1 << 19
)

// purse is what one node holds of one principal's budgets. It is valid for a term.
type purse struct {
	principal string
	uptime    func() time.Duration
	allPaid   *atomic.Int64
	refusals  atomic.Uint64

	// One claim is under way at a time. Only its sender begins or ends a term.
	turn       chan struct{}
	quietUntil time.Duration

	mu       sync.Mutex
	budgets  []directory.Budget // under which the term began
	ends     time.Duration      // of the term, by uptime
	paid     set                // people who may be shown until then
	left     int                // of the slice
	spent    directory.Persons  // paid from the slice, and not yet confirmed by the directory
	reserved int                // the most that the directory may have reserved for this node
	seq      uint64
}

// pay reports whether the purse covers all of the people, and pays for the new ones if so.
func (p *purse) pay(budgets []directory.Budget, people directory.Persons) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.uptime() >= p.ends || !slices.Equal(budgets, p.budgets) {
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
	return true
}

func (p *purse) appendUnpaid(dst, people directory.Persons) directory.Persons {
	for _, person := range people {
		if !p.paid.has(person) {
			dst = append(dst, person)
		}
	}
	return dst
}

func (p *purse) remember(people directory.Persons) {
	before := p.paid.size
	for _, person := range people {
		p.paid.add(person)
	}
	p.allPaid.Add(int64(p.paid.size - before))
}

func (p *purse) forget() {
	p.allPaid.Add(-int64(p.paid.size))
	p.paid = set{}
}

// ask returns the claim for people whom the purse does not cover. It begins a new term if
// the last one is over.
func (p *purse) ask(budgets []directory.Budget, people directory.Persons) directory.Claim {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.uptime()
	if now >= p.ends || !slices.Equal(budgets, p.budgets) {
		term := min(max(budgets[0].Window()/termsInWindow, time.Second), directory.MaxTerm)
		p.budgets, p.ends, p.left = budgets, now+term, 0
		p.forget()
	} else if p.allPaid.Load() > maxPaid {
		p.forget()
	}
	claim := p.nextClaim()
	claim.Want = p.appendUnpaid(nil, people)
	claim.For = (p.ends - now + time.Millisecond - 1).Milliseconds()
	p.reserved = directory.MaxSlice // the answer may get lost
	return claim
}

// report returns a claim that wants nobody, and whether the directory needs it.
func (p *purse) report() (directory.Claim, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.uptime() >= p.ends {
		p.left = 0
		p.forget()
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
	p.spent = append(directory.Persons(nil), p.spent[len(claim.Spent):]...)
	p.reserved = max(claim.Keep, answer.Slice)
	if len(claim.Want) > 0 {
		p.left = max(p.left+answer.Slice-claim.Keep, 0)
	}
	if answer.Wait == 0 {
		p.remember(claim.Want)
	}
}

package directory

import (
	"maps"
	"slices"
	"sync"
)

// Spending records how much of their budgets the principals have used. It is not part of the view,
// so a debit does not raise the epoch. Its exported methods are safe for concurrent use.
type Spending struct {
	mu           sync.RWMutex
	clock        budgetClock
	accounts     map[string]*account      // keyed by [BudgetKind.Account], or by [ActorAccount]
	storedHashes int                      // number of person hashes in all windows
	actors       map[string]actorUse      // keyed by principal; derived from accounts
	packed       map[string]*packedActors // keyed by principal; their actors are not in accounts
}

// budgetClock adds up the uptime of the directory's leaders, so setting a wall clock does
// not move it. It stands still from one leader's last debit to the next leader's first.
type budgetClock struct {
	Now    int64  `json:"now_ms"`
	Leader string `json:"leader"`
	Uptime int64  `json:"uptime_ms"`
}

func (c *budgetClock) advance(leader string, uptime int64) {
	if leader != c.Leader {
		c.Leader, c.Uptime = leader, uptime
	}
	if uptime > c.Uptime {
		c.Now, c.Uptime = c.Now+uptime-c.Uptime, uptime
	}
}

// Spending returns the budget usage of all principals.
func (m *Machine) Spending() *Spending { return &m.spending }

// Idle reports whether nothing counts against any budget.
func (s *Spending) Idle() bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return len(s.accounts) == 0 && len(s.packed) == 0
}

// Used returns how many people count against a budget, and how much further capacity is reserved.
func (s *Spending) Used(principal string, b Budget) (people, reserved int) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	a := s.accounts[principal]
	if a == nil {
		return 0, 0
	}
	people, reserved = a.used(a.windowOf(b), s.clock.Now)
	return people, min(reserved, max(b.People-people, 0))
}

// Predict returns what this replica would answer to a debit. It grants nothing.
func (s *Spending) Predict(principal string, budgets []Budget, want Persons) Allowance {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if a := s.accounts[principal]; a != nil {
		return a.decide(budgets, want, 0, s.clock.Now)
	}
	return Allowance{}
}

// Counted reports for each person whether they count against a budget of an account.
func (s *Spending) Counted(name string, b Budget, people Persons) []bool {
	s.mu.RLock()
	defer s.mu.RUnlock()
	counted := make([]bool, len(people))
	if a := s.find(name); a != nil {
		for i, person := range people {
			_, counted[i] = a.windowOf(b).last[person]
		}
	}
	return counted
}

func (s *Spending) debit(v *View, c *Debit) Result {
	if !c.valid() {
		return invalid("malformed claim") // results are replicated, so their texts keep the former name
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock.advance(c.Leader, c.Uptime)
	switch p := v.PrincipalNamed(c.Principal); {
	case c.Principal == "":
		s.expireAll()
	case p == nil:
		return notFound("no such principal")
	case c.Actor != "":
		return s.chargeActor(v, p, ActorWant{c.Actor, c.Want}, c.For).result()
	case c.Actors != nil:
		var answer Allowance
		for _, one := range c.Actors {
			answer.Actors = append(answer.Actors, s.chargeActor(v, p, one, c.For))
		}
		return answer.result()
	case len(p.Grant.BudgetsOf(c.Kind)) == 0:
	case c.Counts != nil:
		budgets := p.Grant.BudgetsOf(c.Kind)
		return s.accountOf(v, c.Kind.Account(p.Name), budgets).count(budgets, c, s.clock.Now)
	default:
		return s.charge(v, p, c)
	}
	return Allowance{}.result()
}

func (s *Spending) expireAll() {
	for name, a := range s.accounts {
		s.storedHashes -= a.expire(s.clock.Now)
		if a.empty() {
			delete(s.accounts, name)
		}
	}
	maps.DeleteFunc(s.packed, func(_ string, t *packedActors) bool { return t.expire(s.clock.Now) == 0 })
	s.countActors()
}

const laterDebit = "a later claim of this node came first"

// charge records the people that the debit's holder has spent, and then grants or refuses c.Want.
func (s *Spending) charge(v *View, p *Principal, c *Debit) Result {
	budgets := p.Grant.BudgetsOf(c.Kind)
	a, now := s.accountOf(v, c.Kind.Account(p.Name), budgets), s.clock.Now
	held, holds := a.slices[c.Holder]
	if c.Seq <= held.Seq {
		return conflict(laterDebit)
	}
	if holds {
		s.add(v, a, c.Spent, held.Until)
	}
	s.storedHashes -= a.expire(now)
	held.Seq, held.People = c.Seq, c.Keep
	a.slices[c.Holder] = held
	if len(c.Want) == 0 {
		return Allowance{}.result()
	}
	answer := a.decide(budgets, c.Want, c.Keep, now)
	if answer.Wait == 0 {
		held.People, held.Until = max(c.Keep, answer.Slice), max(held.Until, now+c.For)
		a.slices[c.Holder] = held
		s.add(v, a, c.Want, held.Until)
	}
	return answer.result()
}

func (s *Spending) add(v *View, a *account, people Persons, until int64) {
	for _, w := range a.windows {
		s.storedHashes += w.add(people, until, s.capacity(v, w))
	}
}

// capacity returns how many more person hashes w may store. From cluster level 2 on each window has a limit
// of its own; before, all windows share one.
func (s *Spending) capacity(v *View, w *window) int {
	if v.Features().LargeBudgets() {
		return maxHashes - len(w.last)
	}
	return min(sharedHashes-s.storedHashes, sharedHashes/2-len(w.last))
}

// accountOf returns an account with a window for each budget. A new window begins
// with the people of an old one, so changing a budget does not reset it.
func (s *Spending) accountOf(v *View, name string, budgets []Budget) *account {
	old := s.accounts[name]
	if old != nil && slices.EqualFunc(old.windows, budgets, func(w *window, b Budget) bool { return w.length == b.Seconds*1000 }) {
		return old
	}
	a := &account{slices: map[string]slice{}, counts: map[string]nodeCount{}}
	if old != nil {
		a.slices, a.counts = old.slices, old.counts
		for _, w := range old.windows {
			s.storedHashes -= len(w.last)
		}
	}
	for _, b := range budgets {
		w := newWindow(b.Seconds * 1000)
		if old != nil {
			from := old.windowOf(b)
			w.counts = maps.Clone(from.counts)
			if len(from.last) <= s.capacity(v, w) {
				w.last, w.peak = maps.Clone(from.last), from.peak
			}
		}
		s.storedHashes += len(w.last)
		a.windows = append(a.windows, w)
	}
	if s.accounts == nil {
		s.accounts = make(map[string]*account)
	}
	s.accounts[name] = a
	return a
}

// lostDebits is the key in account.slices of a slice that no node holds. It stands for the debits that a recovery may have lost.
const lostDebits = "recovery"

// exhaust marks every explicitly set read budget as fully spent for one window. A default budget keeps the
// count of the surviving copy: a limit that nobody chose must not extend an outage. The budgets of writes
// keep their counts too, because lost changes and erasures must be repeated.
func (s *Spending) exhaust(v *View) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.clock.Leader = "" // the clock skips the time up to the next debit, so the outage does not shorten the window
	for _, p := range v.Principals {
		if budgets := p.Grant.Budgets; !p.Revoked && len(budgets) > 0 && !budgets[0].Default {
			s.accountOf(v, p.Name, budgets).slices[lostDebits] = slice{People: MaxBudgetPeople, Until: s.clock.Now}
		}
	}
}

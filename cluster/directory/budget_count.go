package directory

import (
	"fmt"
	"iter"
	"slices"
)

const (
	// LargeBudget is the smallest budget for which a node reports only how many people it has shown, and
	// not who they are. That needs cluster level 2.
	LargeBudget = 1 << 20
	// MaxSpare bounds how many further people a node may count before it reports them.
	MaxSpare = 1 << 18
	// CountSteps bounds the length of [Count.ByAge]: the 60 steps of a window, the current step, and one for rounding.
	CountSteps = windowSteps + 2
	// hashedReserve is the part of a large budget that is kept free for debits that list people by hash. Nodes that only send
	// counts each count a person again, so a caller that reads the same few people at many nodes could use up the budget. Debits
	// by hash count each person once.
	hashedReserve = LargeBudget / 2
)

// Count is the number of people that a node has shown in one window.
type Count struct {
	Seconds int64 `json:"window_s"`
	ByAge   []int `json:"by_age,omitempty"` // people by the time since their last read, in sixtieths of the window
}

// Total returns the people of all ages.
func (c Count) Total() (people int) {
	for _, n := range c.ByAge {
		people += n
	}
	return people
}

// AllLarge reports whether every budget allows at least [LargeBudget] people.
func AllLarge(budgets []Budget) bool {
	return !slices.ContainsFunc(budgets, func(b Budget) bool { return b.People < LargeBudget })
}

func countsValid(counts []Count) bool {
	return len(counts) > 0 && len(counts) <= MaxBudgets && !slices.ContainsFunc(counts, func(c Count) bool {
		return c.Seconds < 1 || c.Seconds > MaxBudgetSeconds || len(c.ByAge) > CountSteps ||
			slices.ContainsFunc(c.ByAge, func(n int) bool { return n < 0 || n > 2*MaxBudgetPeople })
	})
}

// nodeCount is the latest report of a node that counts a principal's budgets itself.
type nodeCount struct {
	Seq    uint64  `json:"seq"`
	At     int64   `json:"at_ms"`
	Counts []Count `json:"counts"`

	// While the node has a lease, it may show all counted people again, and Spare further people.
	Leased bool  `json:"leased,omitempty"`
	Until  int64 `json:"until_ms,omitempty"`
	Spare  int   `json:"spare,omitempty"`
}

// countFor returns the shortest count that covers w, or else the longest, as [account.windowOf] does.
func (n *nodeCount) countFor(w *window) Count {
	for _, c := range n.Counts {
		if c.Seconds*1000 >= w.length {
			return c
		}
	}
	return n.Counts[len(n.Counts)-1]
}

// expiries yields pairs of a time and the number of people who stop counting in w at that time,
// unless they are read again.
func (n *nodeCount) expiries(w *window) iter.Seq2[int64, int] {
	return func(yield func(int64, int) bool) {
		c := n.countFor(w)
		for age, people := range c.ByAge {
			lastRead := n.At + 2 - int64(max(age-1, 0))*c.Seconds*1000/windowSteps // 2 ms more cover rounding
			if people > 0 && !yield(lastRead+w.length, people) {
				return
			}
		}
	}
}

// used returns how many people count in w, and how much further capacity the node has reserved.
func (n *nodeCount) used(w *window, now int64) (people, spare int) {
	if n.Leased {
		if n.Until+w.length > now {
			return n.countFor(w).Total(), n.Spare
		}
		return 0, 0
	}
	for at, count := range n.expiries(w) {
		if at > now {
			people += count
		}
	}
	return people, 0
}

// addFreed adds the node's share of w to freed, under the times at which it becomes free.
// It assumes that the node shows no more people.
func (n *nodeCount) addFreed(freed map[int64]int, w *window, now int64) {
	earliest, latest := int64(0), n.At+w.length
	if n.Leased {
		earliest, latest = n.Until+ReportEvery.Milliseconds(), n.Until+w.length // a running node ends the lease soon
		if earliest <= now {
			earliest = latest
		}
	}
	if latest <= now {
		return
	}
	freed[min(earliest, latest)] += n.Spare
	for at, people := range n.expiries(w) {
		if at = min(max(at, earliest), latest); at > now {
			freed[at] += people
		}
	}
}

// count stores a node's report, and then grants, refuses or ends the node's lease.
func (a *account) count(budgets []Budget, c *Debit, now int64) Result {
	key := c.Holder // a node begins a new count when the windows change
	for _, count := range c.Counts {
		key += fmt.Sprint("/", count.Seconds)
	}
	n := a.counts[key]
	if c.Seq <= n.Seq {
		return conflict(laterDebit)
	}
	n.Seq, n.At, n.Counts, n.Spare = c.Seq, now, c.Counts, c.Keep
	if c.For == 0 {
		a.counts[key] = nodeCount{Seq: n.Seq, At: now, Counts: n.Counts}
		return Allowance{}.result()
	}
	leased := n
	leased.Leased, leased.Until, leased.Spare = true, max(n.Until, now+c.For), 0
	a.counts[key] = leased
	spare, fits := a.spare(budgets, c, now)
	if !fits {
		a.counts[key] = n
		return Allowance{Refused: true}.result()
	}
	leased.Spare = max(c.Keep, spare)
	a.counts[key] = leased
	return Allowance{Slice: spare}.result()
}

// spare returns how many further people a node may count. fits is false if the node may not count
// these budgets itself, or if its current count and c.Keep already exceed one of them.
func (a *account) spare(budgets []Budget, c *Debit, now int64) (spare int, fits bool) {
	if !AllLarge(budgets) || !slices.EqualFunc(budgets, c.Counts, func(b Budget, c Count) bool { return b.Seconds == c.Seconds }) {
		return 0, false
	}
	capacity := MaxBudgetPeople
	for _, b := range budgets {
		w := a.windowOf(b)
		people, reserved := a.used(w, now)
		free := b.People - people - reserved
		if free < c.Keep {
			return 0, false
		}
		capacity = min(capacity, free-max(hashedReserve-w.used(), 0))
	}
	if capacity < c.Need {
		return 0, true
	}
	return min(max(capacity/sliceShare, c.Need), MaxSpare), true
}

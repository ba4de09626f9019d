package budget

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/directory"
)

// counter is a node's state for large budgets. The node remembers the people whom it has shown, and the
// directory knows only their number.
type counter struct {
	windows      []*window // one for each budget
	askForRefill func()    // does not wait: the debit is sent in the background
	lease        atomic.Pointer[lease]
	retryAt      atomic.Int64 // uptime before which the directory is not asked again after a refusal

	mu sync.Mutex
	slice
	refillDue bool // a refill was asked for
	leased    bool // the directory may hold a lease
}

// lease is the directory's permission for this node to report only the number of people shown, and not their hashes.
type lease struct {
	budgets []directory.Budget
	renewAt time.Duration // until this time, a request needs no lock
}

// window holds the people that count against one budget at this node.
type window struct {
	seconds int64
	*recent
	counts [256]int // number of people who expire in each time step, indexed by the step's low byte
}

// newCounter returns an empty counter. It measures time in steps of a sixtieth of each budget's window.
func newCounter(budgets []directory.Budget, maxBytes int, askForRefill func()) *counter {
	c := &counter{askForRefill: askForRefill}
	for _, b := range budgets {
		c.windows = append(c.windows, &window{seconds: b.Seconds, recent: newRecent(b.Window()/60, maxBytes)})
	}
	return c
}

func (c *counter) hasWindowsOf(budgets []directory.Budget) bool {
	sameLength := func(w *window, b directory.Budget) bool { return w.seconds == b.Seconds }
	return slices.EqualFunc(c.windows, budgets, sameLength)
}

// hasCounted reports whether all of the people were already counted in the current time step. It takes no lock.
func (c *counter) hasCounted(budgets []directory.Budget, people directory.Persons, uptime clock) bool {
	for _, w := range c.windows {
		w.people.Prefetch(people)
	}
	l := c.lease.Load()
	now := uptime() // read the clock while the prefetch runs
	if l == nil || now >= l.renewAt || !slices.Equal(budgets, l.budgets) {
		return false
	}
	for _, w := range c.windows {
		step, current := w.current(now)
		if !current {
			return false
		}
		for _, person := range people {
			if w.left(person, step) != directory.CountSteps {
				return false
			}
		}
	}
	return true
}

// count counts a read of the people and returns true, unless the slice has too few places for those not counted yet.
func (c *counter) count(budgets []directory.Budget, people directory.Persons, uptime clock) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.lease.Load()
	now := uptime()
	if l == nil || now >= c.ends || !slices.Equal(budgets, l.budgets) {
		return false
	}
	c.advance(now)
	if len(people) > c.left && c.unknown(people) > c.left {
		return false
	}
	added := 0
	for _, w := range c.windows {
		added = max(added, w.add(people))
	}
	c.left = max(c.left-added, 0)
	low := c.left < c.refillAt || now >= c.renewAt
	if low && !c.refillDue {
		c.refillDue = true
		c.askForRefill()
	}
	return true
}

// advance moves all windows to now, and stops counting the people who have expired. c.mu is held.
func (c *counter) advance(now time.Duration) {
	for _, w := range c.windows {
		from := w.step.Load()
		to := w.advance(now)
		for step := min(to, from+maxSteps); step > from; step-- {
			w.counts[byte(step)] = 0
		}
	}
}

// add counts a read of the people in the current time step, and returns how many of them are new. Each then expires a
// whole window ([directory.CountSteps]) from now, so a known person leaves the count of their old expiry.
func (w *window) add(people directory.Persons) (added int) {
	step := w.step.Load()
	for _, person := range people {
		switch left := w.left(person, step); left {
		case directory.CountSteps:
			continue
		case 0:
			added++
		default:
			w.counts[byte(step+int64(left))]--
		}
		w.put(person, directory.CountSteps)
		w.counts[byte(step+directory.CountSteps)]++
	}
	return added
}

// knows reports whether a person counts in all windows.
func (c *counter) knows(person uint64) bool {
	return !slices.ContainsFunc(c.windows, func(w *window) bool { return w.left(person, w.step.Load()) == 0 })
}

func (c *counter) unknown(people directory.Persons) (n int) {
	for _, person := range people {
		if !c.knows(person) {
			n++
		}
	}
	return n
}

// debitFor returns what to ask of the directory when the node's allowance ([slice]) does not cover a request.
func (c *counter) debitFor(budgets []directory.Budget, people directory.Persons, now time.Duration) directory.Debit {
	c.mu.Lock()
	defer c.mu.Unlock()
	debit := c.debit(now, termOf(budgets))
	debit.Need = min(c.unknown(people), directory.MaxSpare)
	return debit
}

// next returns the counter's background debit, and whether it must be sent. The debit renews the lease if a
// request has asked for that, releases a lease that has ended, and otherwise only reports the counts.
func (c *counter) next(now time.Duration) (directory.Debit, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch l := c.lease.Load(); {
	case l == nil || now >= c.ends:
		c.endLocked()
		return c.debit(now, 0), c.leased
	case c.refillDue:
		return c.debit(now, termOf(l.budgets)), true
	}
	return c.debit(now, c.ends-now), true
}

// debit returns a debit that reports the counts and asks for a lease of that length. A length of 0 releases the lease.
// c.mu is held.
func (c *counter) debit(now, length time.Duration) directory.Debit {
	c.advance(now)
	c.leased = c.leased || length > 0 // assume that the lease is granted, because the answer may get lost
	debit := directory.Debit{Keep: c.left, For: (length + time.Millisecond - 1).Milliseconds()}
	for _, w := range c.windows {
		count := directory.Count{Seconds: w.seconds}
		for age := range int64(directory.CountSteps) {
			if people := w.counts[byte(w.step.Load()+directory.CountSteps-age)]; people > 0 {
				emptyAges := int(age) - len(count.ByAge)
				count.ByAge = append(count.ByAge, make([]int, emptyAges)...)
				count.ByAge = append(count.ByAge, people)
			}
		}
		debit.Counts = append(debit.Counts, count)
	}
	return debit
}

// receive applies the directory's answer to a debit. sent is the uptime at which the debit was sent.
func (c *counter) receive(
	budgets []directory.Budget, debit *directory.Debit, sent time.Duration, answer directory.Allowance,
) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.refillDue = false
	switch {
	case debit.For == 0:
		c.leased = false
	case answer.Refused:
		c.endLocked()
	default:
		renewAt := c.renewAt
		c.slice.receive(debit, sent, answer.Slice)
		if debit.For < termOf(budgets).Milliseconds() {
			c.renewAt = renewAt // a report does not extend the lease
		}
		c.lease.Store(&lease{budgets, c.renewAt})
	}
}

// end stops all use of the lease.
func (c *counter) end() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.endLocked()
}

func (c *counter) endLocked() {
	c.slice = slice{}
	c.lease.Store(nil)
}

// idle reports whether the counter holds no people and the directory holds no lease for it.
func (c *counter) idle() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return !c.leased && c.windows[len(c.windows)-1].counts == [256]int{}
}

package budget

import (
	"sync"

	"cloakroom/node/internal/hashmap"
)

// lockedSet is a set of people, and the lock of its owner.
type lockedSet struct {
	people *hashmap.Map
	mu     sync.Locker
}

// sets returns every set in which the node remembers people for a budget.
func (lim *Limiter) sets() (sets []lockedSet) {
	for _, value := range lim.accounts.Range {
		a := value.(*account)
		if p := a.names.paid.Load(); p != nil {
			sets = append(sets, lockedSet{&p.people, &a.names.mu})
		}
		if p := a.actors.paid.Load(); p != nil {
			sets = append(sets, lockedSet{&p.people, &a.actors.mu})
		}
		for _, c := range *a.counters.Load() {
			for _, w := range c.windows {
				sets = append(sets, lockedSet{&w.people, &c.mu})
			}
		}
	}
	return sets
}

// Bytes returns the memory in which the node remembers the people of all budgets.
func (lim *Limiter) Bytes() (total int) {
	for _, s := range lim.sets() {
		total += s.people.Bytes()
	}
	return total
}

// Fit keeps that memory within total bytes, if it is called about once a second. Only the largest sets forget people,
// who keep their places in the count. So a job cannot crowd out a principal that reads fewer people.
func (lim *Limiter) Fit(total int) {
	sets := lim.sets()
	sizes := make([]int, len(sets))
	for i, s := range sets {
		sizes[i] = s.people.Bytes()
	}
	bound := commonBound(sizes, lim.MaxBytes, total)
	for _, s := range sets {
		s.people.SetMaxBytes(bound, s.mu)
	}
}

// commonBound returns a bound for each set, of at most highest, under which sets of these sizes fit into total bytes.
// It falls in steps of an eighth, because each step rebuilds the largest sets. Each set counts as if it grew by more
// than a step, so the bound does not rise again merely because the sets have shrunk.
func commonBound(sizes []int, highest, total int) int {
	bound := highest
	for ; bound > hashmap.MinBytes; bound -= bound / 8 {
		need := 0
		for _, size := range sizes {
			need += min(size+size/4, bound)
		}
		if need <= total {
			break
		}
	}
	return bound
}

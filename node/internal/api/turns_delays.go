package api

import "time"

const (
	// delayPeriod is the time for which delays are counted together. The last two periods are recent.
	delayPeriod = 30 * time.Second
	// usualParallel is how many large requests a well-behaved job, such as an import, may have at a node.
	usualParallel = 8
)

// Delays counts the large requests of a principal that have waited unusually long, or were refused.
type Delays struct{ Waited, Refused int }

func (d Delays) total() int { return d.Waited + d.Refused }

// unusualWait reports whether an operator should learn of a wait, which began beside that many other large
// requests of the same principal. The few batches of an import wait for each other all the time.
func unusualWait(waited time.Duration, others int) bool {
	if others >= usualParallel {
		return waited > 100*time.Millisecond
	}
	return waited > 3*time.Second
}

// delays holds the recent delays of a principal.
type delays struct {
	period            time.Time // when the current one began
	current, previous Delays
}

// at forgets what is no longer recent, and returns the counters for now.
func (d *delays) at(now time.Time) *Delays {
	period := now.Truncate(delayPeriod)
	if period.Sub(d.period) == delayPeriod {
		*d = delays{period: period, previous: d.current}
	} else if !period.Equal(d.period) {
		*d = delays{period: period}
	}
	return &d.current
}

// Busiest returns the principal with the most delays within the last minute, or "" if there were none.
func (q *Turns) Busiest() (busiest string, most Delays) {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := q.now()
	for name, p := range *q.principals.Load() {
		recent := *p.delays.at(now)
		recent.Waited += p.delays.previous.Waited
		recent.Refused += p.delays.previous.Refused
		winsTie := recent.total() == most.total() && name < busiest
		if recent.total() > most.total() || winsTie {
			busiest = name
			most = recent
		}
	}
	return busiest, most
}

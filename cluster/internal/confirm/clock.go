package confirm

import (
	"errors"
	"slices"
	"time"
)

// errNoAnswer is the error for any failed call of Config.Ask.
var errNoAnswer = errors.New("confirm: no answer")

// Reading is the latest reading of a node's wall clock.
type Reading struct {
	Node   string
	Offset time.Duration // difference from this node's wall clock now, accurate to half a round trip
	Age    time.Duration // time since the answer
}

// reading is the stored form of a Reading: the time that the other node's clock showed at a local
// moment. The elapsed time since then is measured with the monotonic clock.
//
// It is not stored as an offset. If this node's wall clock were set wrong, an old offset would make the
// other clock seem wrong too. With a third node silent, a majority would then agree on the wrong time.
type reading struct {
	at     time.Time // time of the reading, by this node's clock
	remote time.Time
}

// newReading returns the reading for an answer that was requested at sent and received at got. It adds half the round trip to the
// remote time, but at most a second: a shard time that lags is acceptable, but one that runs ahead is slow to undo.
func newReading(sent, got time.Time, answer *Answer) reading {
	return reading{got, answer.Now.Add(min(got.Sub(sent)/2, time.Second)).Round(0)}
}

// offsetAt returns the offset and the age of the reading at the local time now.
func (r *reading) offsetAt(now time.Time) (offset, age time.Duration) {
	age = now.Sub(r.at)
	return r.remote.Add(age).Sub(now.Round(0)), age
}

// Clocks returns the latest reading of every node that has ever answered, sorted by name. Readings come
// with the answers of rounds. For fresh ones, call Confirm first, or ask the nodes directly and pass
// their answers to [Rounds.RecordClock].
func (r *Rounds) Clocks() []Reading {
	now := r.cfg.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	var all []Reading
	for _, p := range r.peers {
		if p.heard {
			offset, age := p.offsetAt(now)
			all = append(all, Reading{p.node, offset, age})
		}
	}
	slices.SortFunc(all, func(a, b Reading) int {
		if a.Node < b.Node {
			return -1
		}
		return 1
	})
	return all
}

// RecordClock records the clock of an answer that was requested outside a round, at the time sent.
func (r *Rounds) RecordClock(node string, sent time.Time, answer *Answer) {
	got := r.cfg.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	p := r.peers[node]
	if p == nil {
		p = &peer{node: node}
		r.peers[node] = p
	}
	p.reading, p.heard = newReading(sent, got, answer), true
}

// Agreement is how far apart the clocks of a majority may be.
const Agreement = 10 * time.Second

// Median returns shard time: the median of the leader's clock and the clocks of the other voters that it
// has heard. Of two middle clocks it takes the earlier. It returns false unless the clocks of a majority
// of all configured voters agree within [Agreement]. That majority need not include the leader.
//
// The clocks of that majority are adjacent when sorted and are more than half of all, so the median is
// one of them. A minority cannot move it by more than [Agreement].
func Median(self time.Time, others []time.Time, configured int) (time.Time, bool) {
	clocks := make([]time.Time, 0, 1+len(others))
	clocks = append(clocks, self.Round(0)) // wall clocks are compared, not monotonic ones
	for _, t := range others {
		clocks = append(clocks, t.Round(0))
	}
	slices.SortFunc(clocks, time.Time.Compare)
	majority := max(configured, len(clocks))/2 + 1
	for i := 0; i+majority <= len(clocks); i++ {
		if clocks[i+majority-1].Sub(clocks[i]) <= Agreement {
			return clocks[(len(clocks)-1)/2], true
		}
	}
	return time.Time{}, false
}

package cluster

import (
	"slices"
	"time"

	"cloakroom/cluster/confirm"
)

// Now returns the time by which grants, bearer tokens and approvals expire. That is this node's
// clock, unless most nodes agree on another time. It usually costs one atomic load more than the clock.
func (mo *monitor) Now() time.Time {
	if !mo.outvoted.Load() {
		return mo.cfg.Clock.Now()
	}
	at, _ := mo.majorityTime()
	return at
}

// LatestNow is Now, but without a majority it returns the latest clock that was heard.
// An approval is checked against it: two nodes cannot tell whose clock is wrong.
func (mo *monitor) LatestNow() time.Time {
	_, latest := mo.majorityTime()
	return latest
}

// checkClock records whether most nodes agree on another time than this node's. tickLoop calls it.
func (mo *monitor) checkClock() {
	at, _ := mo.majorityTime()
	mo.outvoted.Store(at.Round(0).Sub(mo.cfg.Clock.Now()).Abs() > confirm.Agreement)
}

// majorityTime returns the results of Now and LatestNow, from the newest readings.
func (mo *monitor) majorityTime() (at, latest time.Time) {
	own := mo.cfg.Clock.Now()
	if mo.alone() {
		return own, own
	}
	view := mo.Directory()
	var others []time.Time
	for _, r := range mo.rounds.Clocks() {
		if n, _ := view.Node(r.Node); n.Active() && r.Node != mo.cfg.Node && r.Age >= 0 && r.Age < maxClockAge {
			others = append(others, own.Add(r.Offset).Round(0))
		}
	}
	median, agreed := confirm.Median(own, others, len(view.ActiveIncarnations()))
	switch {
	case !agreed:
		return own, slices.MaxFunc(append(others, own), time.Time.Compare)
	case median.Sub(own).Abs() > confirm.Agreement:
		return median, median
	}
	return own, own
}

package network

import (
	"slices"
	"time"

	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/local"
)

// Now returns this node's clock, unless most nodes agree on another time.
func (mo *Monitor) Now() time.Time {
	if !mo.outvoted.Load() {
		return mo.local.Config.Clock.Now()
	}
	at, _ := mo.MajorityTime()
	return at
}

// CheckClock records whether most nodes agree on another time than this node's. Call it once a tick.
func (mo *Monitor) CheckClock() {
	at, _ := mo.MajorityTime()
	mo.outvoted.Store(at.Round(0).Sub(mo.local.Config.Clock.Now()).Abs() > confirm.Agreement)
}

// MajorityTime returns the time on which most nodes agree, twice. If they do not agree, at is this node's time, and latest is the
// time of the clock that is furthest ahead.
func (mo *Monitor) MajorityTime() (at, latest time.Time) {
	own := mo.local.Config.Clock.Now()
	if mo.local.Alone() {
		return own, own
	}
	view := mo.local.Directory()
	var others []time.Time
	for _, r := range mo.rounds.Clocks() {
		if n, _ := view.Node(r.Node); n.Active() && r.Node != mo.local.Name && r.Age >= 0 && r.Age < MaxClockAge {
			others = append(others, own.Add(r.Offset).Round(0))
		}
	}
	members := 0 // not counting dead nodes whose replicas were replaced: they could outnumber the live ones
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Active() && (mo.tracker.IsAlive(n) || view.Holds(n.Name) > 0) {
			members++
		}
	}
	median, agreed := confirm.Median(own, others, members)
	switch {
	case !agreed:
		return own, slices.MaxFunc(append(others, own), time.Time.Compare)
	case median.Sub(own).Abs() > confirm.Agreement:
		return median, median
	}
	return own, own
}

// MaxClockAge is how old a reading of another node's clock may be. Nodes are polled every second.
const MaxClockAge = 3 * local.TickInterval

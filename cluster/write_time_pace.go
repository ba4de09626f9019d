package cluster

import (
	"sync"
	"time"

	"cloakroom/cluster/confirm"
)

// clockStepDelay is how long a clock must run steadily after a jump before shard time follows it.
// An operator who set it wrong has that long to correct it.
const clockStepDelay = time.Hour

// pace limits shard time to the rate of this node's monotonic clock in a shard with a single
// voter. No other clock can outvote a wrong one there, and shard time is slow to go back.
// A moment is a time from Config.Clock with its monotonic reading. Without that reading, wall
// time is used, and no jump is detected.
type pace struct {
	mu         sync.Mutex
	lastMoment time.Time // when lastTime was proposed; zero if this process has proposed none
	lastTime   time.Time // the last proposed shard time

	since time.Time     // the moment at which the current jump was first seen; zero if there is none
	step  time.Duration // the size of that jump
}

// record notes that shard time at was proposed at moment.
func (p *pace) record(at, moment time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastMoment, p.lastTime, p.since = moment, at.Round(0), time.Time{}
}

// allows reports whether at may be proposed. Either it has gained at most [confirm.Agreement] on
// the monotonic clock since the last proposal, or the jump has lasted for clockStepDelay.
func (p *pace) allows(at, moment time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lastMoment.IsZero() {
		return true
	}
	ahead := at.Round(0).Sub(p.lastTime) - moment.Sub(p.lastMoment)
	if ahead <= confirm.Agreement {
		p.since = time.Time{}
		return true
	}
	if p.since.IsZero() || (ahead-p.step).Abs() > confirm.Agreement {
		p.since, p.step = moment, ahead
	}
	return moment.Sub(p.since) >= clockStepDelay
}

package cluster

import (
	"context"
	"sync"
	"time"

	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/confirm"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/internal/wait"
)

// setTime sets the time of s, which this node leads, to now, and waits until that is applied.
func (w *writer) setTime(ctx context.Context, s *groups.Shard, now time.Time) error {
	b := w.batchers[s.ShardID]
	b.lastTime.Store(now.UnixMilli())
	b.pace.record(now, now)
	p := w.newProposal([]command.Command{{Kind: command.Time, Value: uint64(now.UnixMilli())}})
	defer w.putProposal(p)
	return b.propose(ctx, p)
}

// advanceTime advances the time of every shard that this node leads, if the clocks agree. It runs once a tick.
func (w *writer) advanceTime(now time.Time) {
	shards := w.groups.Shards.Load()
	if shards == nil {
		return
	}
	var clocks []confirm.Reading
	if !w.local.Alone() {
		now = w.local.Config.Clock.Now()
		clocks = w.monitor.Clocks()
	}
	skewed := false
	for _, s := range *shards {
		m := s.Member()
		if m == nil {
			continue
		}
		at, voters, heard, agreed := w.shardTime(m, now, clocks)
		if agreed {
			w.rewindTime(s, m, at, now, voters)
		}
		if lead, _ := s.Lead(); lead != m {
			if agreed && voters > 1 && m.Store != nil {
				w.storeAgreedTime(at)
			}
			continue
		}
		b := w.batchers[s.ShardID]
		w.raiseShardLevel(b, m)
		onlyClockJumped := agreed && voters == 1 && !b.pace.allows(at, now)
		if !agreed || onlyClockJumped {
			if heard > voters/2 { // a new leader may not have heard any clock yet
				skewed = true
			}
			continue
		}
		if m.Store != nil {
			w.storeAgreedTime(at)
			idle := m.Replica.Progress().Last == b.lastTimeIndex.Load() // no write since the last time command
			if idle && at.UnixMilli()-b.lastTime.Load() < local.IdleTimeInterval.Milliseconds() {
				continue
			}
		}
		w.proposeTime(b, at, now)
	}
	w.setSkewed(skewed)
}

// setSkewed records whether the clocks disagree, and logs a change.
func (w *writer) setSkewed(skewed bool) {
	if w.skewed.Swap(skewed) != skewed {
		if skewed {
			w.local.Logger.Error("clocks disagree, or the only one was set: " +
				"nothing expires until they agree, or it has kept its pace for an hour")
		} else {
			w.local.Logger.Info("clocks agree again")
		}
	}
}

// storeAgreedTime records the time on which the nodes' clocks agree. Reads use it while the time
// of an idle shard stands still, so that expired values are hidden immediately.
func (w *writer) storeAgreedTime(target time.Time) {
	ms := target.UnixMilli()
	for {
		known := w.agreed.Load()
		if ms <= known || w.agreed.CompareAndSwap(known, ms) {
			return
		}
	}
}

// awaitTime waits up to network.MaxClockAge for the clocks to agree on a time, because values that expired
// while the nodes were down must not be shown. If the clocks disagree, nothing expires.
func (w *writer) awaitTime(ctx context.Context, shards []*groups.Shard) {
	const pause = 50 * time.Millisecond
	for range int(network.MaxClockAge / pause) {
		now := w.local.Config.Clock.Now()
		clocks := w.monitor.Clocks()
		for _, s := range shards { // the next tick may be up to a second later
			m := s.Member()
			if m == nil || m.Store == nil {
				continue
			}
			at, voters, _, agreed := w.shardTime(m, now, clocks)
			if agreed && (voters > 1 || w.acceptsOnlyClock(s, m, at, now)) {
				w.storeAgreedTime(at)
			}
		}
		if w.agreed.Load() != 0 || wait.For(ctx, pause) != nil {
			return
		}
	}
}

// acceptsOnlyClock reports whether m, the only voter of s, leads it and may advance its time to at.
func (w *writer) acceptsOnlyClock(s *groups.Shard, m *groups.Member, at, now time.Time) bool {
	lead, _ := s.Lead()
	return lead == m && w.batchers[s.ShardID].pace.allows(at, now)
}

// refreshIdleTime brings a shard's time up to date before a write, whose result depends on what has expired.
// [writer.advanceTime] lets the time of an idle shard lag if its log is on disk (m.Store).
func (w *writer) refreshIdleTime(b *batcher, m *groups.Member) {
	if at := w.agreed.Load(); m.Store != nil && at-b.lastTime.Load() > 2*local.TickInterval.Milliseconds() {
		w.proposeTime(b, time.UnixMilli(at), w.local.Config.Clock.Now())
	}
}

// shardTime returns the median of the clocks of the voters in m's group, the number of voters,
// the number of clocks heard, and whether a majority agrees.
func (w *writer) shardTime(m *groups.Member, now time.Time,
	clocks []confirm.Reading) (at time.Time, voters, heard int, agreed bool) {
	if w.local.Alone() {
		return now, 1, 1, true
	}
	_, members, err := m.Replica.Members()
	if err != nil {
		return time.Time{}, 0, 0, false
	}
	var others []time.Time
	for i := range members {
		if !members[i].Voter {
			continue
		}
		voters++
		node := w.router.NodeOf(members[i].ID)
		for _, reading := range clocks {
			recent := reading.Age >= 0 && reading.Age < network.MaxClockAge
			if node != w.local.Name && reading.Node == node && recent {
				others = append(others, now.Add(reading.Offset))
			}
		}
	}
	at, agreed = confirm.Median(now, others, voters)
	return at, voters, 1 + len(others), agreed
}

// proposeTime queues a time command for target, without waiting. It does nothing if target is not later
// than the last proposed time, or if that command is still in flight. moment is this node's clock.
func (w *writer) proposeTime(b *batcher, target, moment time.Time) {
	ms := target.UnixMilli()
	if ms <= b.lastTime.Load() || !b.timePending.CompareAndSwap(false, true) {
		return
	}
	b.lastTime.Store(ms)
	b.pace.record(target, moment)
	p := w.newProposal([]command.Command{{Kind: command.Time, Value: uint64(ms)}})
	p.onDone = func() {
		b.lastTimeIndex.Store(p.index)
		b.noteOutcome(p, p.err, w.local.Ticks())
		b.timePending.Store(false)
	}
	if err := b.queue.push(p); err != nil {
		p.err = err
		p.finish() // refused: the next tick tries again
	}
}

// clockStepDelay is how long a clock must run steadily after a jump before shard time follows it.
// An operator who set it wrong has that long to correct it.
const clockStepDelay = time.Hour

// pace keeps shard time from advancing faster than this node's monotonic clock, in a shard with a single voter.
// There, no other clock can outvote a wall clock that jumps ahead, and setting shard time back takes long. A
// "moment" is a time from Config.Clock that includes its monotonic reading. Without that reading, wall time is used,
// and no jump is detected.
type pace struct {
	mu         sync.Mutex
	lastMoment time.Time // when lastTime was proposed; zero if this process has proposed none
	lastTime   time.Time // the last proposed shard time

	since time.Time     // the moment at which the current jump was first seen; zero if there is none
	step  time.Duration // the size of that jump
}

// record notes that the shard time target was proposed at moment.
func (p *pace) record(target, moment time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.lastMoment = moment
	p.lastTime = target.Round(0)
	p.since = time.Time{}
}

// allows reports whether the shard time target may be proposed. It may if, since the last proposal, it has advanced
// at most [confirm.Agreement] more than the monotonic clock has. A larger jump is allowed once it has lasted for
// clockStepDelay.
func (p *pace) allows(target, moment time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lastMoment.IsZero() {
		return true
	}
	ahead := target.Round(0).Sub(p.lastTime) - moment.Sub(p.lastMoment)
	if ahead <= confirm.Agreement {
		p.since = time.Time{}
		return true
	}
	if p.since.IsZero() || (ahead-p.step).Abs() > confirm.Agreement {
		p.since = moment
		p.step = ahead
	}
	return moment.Sub(p.since) >= clockStepDelay
}

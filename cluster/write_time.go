package cluster

import (
	"context"
	"time"

	"cloakroom/cluster/command"
	"cloakroom/cluster/confirm"
	"cloakroom/internal/wait"
)

// setTime sets the time of s, which this node leads, to now, and waits until that is applied.
func (w *writer) setTime(ctx context.Context, s *shard, now time.Time) error {
	b := w.batchers[s.shard]
	b.lastTime.Store(now.UnixMilli())
	b.pace.record(now, now)
	p := w.newProposal([]command.Command{{Kind: command.Time, Value: uint64(now.UnixMilli())}})
	defer w.putProposal(p)
	return b.propose(ctx, p)
}

// advanceTime advances the time of every shard that this node leads. It runs once a tick.
func (w *writer) advanceTime(now time.Time) {
	shards := w.shards.Load()
	if shards == nil {
		return
	}
	var clocks []confirm.Reading
	if !w.alone() {
		now, clocks = w.cfg.Clock.Now(), w.monitor.rounds.Clocks()
	}
	skewed := false
	for _, s := range *shards {
		m := s.member.Load()
		if m == nil {
			continue
		}
		at, voters, heard, agreed := w.shardTime(m, now, clocks)
		if agreed {
			w.rewindTime(s, m, at, now, voters)
		}
		if lead, _ := s.lead(); lead != m {
			if agreed && voters > 1 && m.store != nil {
				w.storeAgreedTime(at)
			}
			continue
		}
		b := w.batchers[s.shard]
		w.raiseShardLevel(b, m)
		if !agreed || voters == 1 && !b.pace.allows(at, now) {
			skewed = skewed || heard > voters/2 // a new leader may not have heard any clock yet
			continue
		}
		if m.store != nil {
			w.storeAgreedTime(at)
		}
		if m.store != nil && m.replica.Progress().Last == b.lastTimeIndex.Load() && at.UnixMilli()-b.lastTime.Load() < idleTimeInterval.Milliseconds() {
			continue // nothing was written since the last time command
		}
		w.proposeTime(b, at, now)
	}
	if w.skewed.Swap(skewed) != skewed {
		if skewed {
			w.cfg.Logger.Error("clocks disagree, or the only one was set: nothing expires until they agree, or it has kept its pace for an hour")
		} else {
			w.cfg.Logger.Info("clocks agree again")
		}
	}
}

// storeAgreedTime records the time on which the nodes' clocks agree. Reads use it while the time
// of an idle shard stands still, so that expired values are hidden immediately.
func (w *writer) storeAgreedTime(at time.Time) {
	for ms := at.UnixMilli(); ; {
		known := w.agreed.Load()
		if ms <= known || w.agreed.CompareAndSwap(known, ms) {
			return
		}
	}
}

// awaitTime waits up to maxClockAge for the clocks to agree on a time, because values that expired
// while the nodes were down must not be shown. If the clocks disagree, nothing expires.
func (w *writer) awaitTime(ctx context.Context, shards []*shard) {
	const pause = 50 * time.Millisecond
	for range int(maxClockAge / pause) {
		now, clocks := w.cfg.Clock.Now(), w.monitor.rounds.Clocks()
		for _, s := range shards { // the next tick may be a second away
			if m := s.member.Load(); m != nil && m.store != nil {
				if at, voters, _, agreed := w.shardTime(m, now, clocks); agreed && voters > 1 {
					w.storeAgreedTime(at)
				}
			}
		}
		if w.agreed.Load() != 0 || wait.For(ctx, pause) != nil {
			return
		}
	}
}

// refreshIdleTime advances the time of an idle shard before a write, whose result depends on it.
func (w *writer) refreshIdleTime(b *batcher, m *member) {
	if at := w.agreed.Load(); m.store != nil && at-b.lastTime.Load() > 2*tickInterval.Milliseconds() {
		w.proposeTime(b, time.UnixMilli(at), w.cfg.Clock.Now())
	}
}

// maxClockAge is how old a reading of another node's clock may be. Nodes are polled every second.
const maxClockAge = 3 * tickInterval

// shardTime returns the median of the clocks of the voters in m's group, the number of voters,
// the number of clocks heard, and whether a majority agrees.
func (w *writer) shardTime(m *member, now time.Time, clocks []confirm.Reading) (at time.Time, voters, heard int, agreed bool) {
	if w.alone() {
		return now, 1, 1, true
	}
	_, members, err := m.replica.Members()
	if err != nil {
		return time.Time{}, 0, 0, false
	}
	var others []time.Time
	for i := range members {
		if !members[i].Voter {
			continue
		}
		voters++
		node := w.router.nodeOf(members[i].ID)
		for _, reading := range clocks {
			if node != w.cfg.Node && reading.Node == node && reading.Age >= 0 && reading.Age < maxClockAge {
				others = append(others, now.Add(reading.Offset))
			}
		}
	}
	at, agreed = confirm.Median(now, others, voters)
	return at, voters, 1 + len(others), agreed
}

// proposeTime queues a time command for at, without waiting. It does nothing if at is not later
// than the last proposed time, or if that command is still in flight. moment is this node's clock.
func (w *writer) proposeTime(b *batcher, at, moment time.Time) {
	ms := at.UnixMilli()
	if ms <= b.lastTime.Load() || !b.timePending.CompareAndSwap(false, true) {
		return
	}
	b.lastTime.Store(ms)
	b.pace.record(at, moment)
	p := w.newProposal([]command.Command{{Kind: command.Time, Value: uint64(ms)}})
	p.onDone = func() {
		b.lastTimeIndex.Store(p.index)
		b.timePending.Store(false)
	}
	if err := b.queue.push(p); err != nil {
		p.finish() // refused: the next tick tries again
	}
}

package cluster

import (
	"sync/atomic"
	"time"

	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/internal/dates"
)

const (
	// farAhead is how far shard time must be ahead of the clocks to be set back. With a smaller
	// difference it stands still until the clocks catch up.
	farAhead = time.Minute
	// rewindAfter is how long the clocks must agree that shard time is far ahead.
	rewindAfter = time.Minute
)

// overrun watches for shard time that a fast clock has left in the future. Until it is set
// back, values are hidden too early and new ones expire too late.
type overrun struct {
	ahead atomic.Int64 // a time.Duration; 0 unless it is at least farAhead

	// Only tickLoop uses these.
	lasted  time.Duration
	initial time.Time // shard time before this process first advanced it
}

// rewindDelay returns how long the clocks must stay behind shard time before it is set back to target. With a single
// voter, the only clock may be wrong now and have been right before, so the delay is as long as for a jump forward.
// The short delay still applies if the process has not been running for long, and the rewind undoes only time that
// this process has added.
func (o *overrun) rewindDelay(target time.Time, voters int, running time.Duration) time.Duration {
	undoesOwnJump := running < clockStepDelay && !target.Before(o.initial)
	if voters > 1 || undoesOwnJump {
		return rewindAfter
	}
	return clockStepDelay
}

// rewindTime sets a shard's time back to target, on which its clocks agree, if that is due. The
// leader proposes the rewind, and every node resets the time that its own reads use.
func (w *writer) rewindTime(s *groups.Shard, m *groups.Member, target, moment time.Time, voters int) {
	machine, timed := m.Machine.(sweepableMachine)
	if !timed {
		return
	}
	b := w.batchers[s.ShardID]
	logged := int64(machine.Time())
	o := &b.overrun
	if b.lastTime.Load() == 0 {
		o.initial = time.UnixMilli(logged)
	}
	ahead := time.UnixMilli(max(logged, b.lastTime.Load(), w.agreed.Load())).Sub(target)
	if ahead < farAhead {
		o.ahead.Store(0)
		o.lasted = 0
		return
	}
	o.ahead.Store(int64(ahead))
	if target.Before(dates.Earliest()) {
		o.lasted = 0
		return
	}
	o.lasted += local.TickInterval
	if o.lasted < o.rewindDelay(target, voters, time.Duration(w.local.Ticks())*local.TickInterval) {
		return
	}
	o.lasted = 0 // if the entry is lost, the wait begins again
	w.agreed.Store(min(w.agreed.Load(), target.UnixMilli()))
	b.lastTime.Store(target.UnixMilli())
	b.pace.record(target, moment)
	if lead, _ := s.Lead(); lead == m {
		w.proposeRewind(b, target, ahead)
	}
}

// proposeRewind queues a Rewind, and does not wait for it.
func (w *writer) proposeRewind(b *batcher, target time.Time, ahead time.Duration) {
	w.local.Logger.Info("the time of a shard is set back to what the clocks show",
		"group", b.ID.String(), "by", dates.Amount(ahead))
	p := w.newProposal([]command.Command{{Kind: command.Rewind, Value: uint64(target.UnixMilli())}})
	p.onDone = func() {}
	if b.queue.push(p) != nil {
		p.finish()
	}
}

// TimeAhead returns how far the time of the shards here is ahead of what their clocks agree
// on, or 0 if that is less than a minute.
func (c *Cluster) TimeAhead() (most time.Duration) {
	if shards := c.groups.Shards.Load(); shards != nil {
		for _, s := range *shards {
			if s.Member() != nil {
				most = max(most, time.Duration(c.writer.batchers[s.ShardID].overrun.ahead.Load()))
			}
		}
	}
	return most
}

package cluster

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom/cluster/command"
	"cloakroom/cluster/confirm"
)

// timeStep is how often shard time moves, and how often everything that has
// no bell is looked at.
const timeStep = time.Second

// idleStep is how often the time of a shard moves that has its log on disk and no
// writes: each time is an fsync on every node that has the shard.
const idleStep = time.Minute

// tick rings once a second, moves the time of every shard this node leads, and
// finds out who is there, until the cluster closes.
func (c *Cluster) tick() {
	var listening sync.WaitGroup
	defer listening.Wait()
	var busy atomic.Bool // a silent node must not hold up the next tick
	listen := func() {
		if c.net != nil && busy.CompareAndSwap(false, true) {
			listening.Go(func() { // ends with c.ctx
				c.listen(c.ctx)
				busy.Store(false)
			})
		}
	}
	for {
		listen()
		select {
		case now := <-c.cfg.Clock.After(timeStep):
			c.ticked.Add(1)
			c.ticks.Ring()
			c.moveTime(now)
		case <-c.ctx.Done():
			return
		}
	}
}

// moveTime moves the time of every shard this node leads.
func (c *Cluster) moveTime(now time.Time) {
	shards := c.shards.Load()
	if shards == nil {
		return
	}
	var clocks []confirm.Reading
	if c.net != nil {
		now, clocks = c.cfg.Clock.Now(), c.rounds.Clocks()
	}
	skewed := false
	for _, s := range *shards {
		m := s.member.Load()
		if m == nil {
			continue
		}
		at, voters, heard, agreed := c.shardTime(m, now, clocks)
		if lead, _ := s.lead(); lead != m {
			if agreed && voters > 1 && m.store != nil {
				c.noteTime(at)
			}
			continue
		}
		if !agreed || voters == 1 && !s.pace.keeps(at, now) {
			skewed = skewed || heard > voters/2 // a new leader may have heard nobody yet
			continue
		}
		if m.store != nil {
			c.noteTime(at)
		}
		if m.store != nil && m.replica.Progress().Last == s.timed.Load() && at.UnixMilli()-s.told.Load() < idleStep.Milliseconds() {
			continue // nothing was written since
		}
		c.tellTime(s, at, now)
	}
	if c.skewed.Swap(skewed) != skewed {
		if skewed {
			c.cfg.Logger.Error("clocks disagree, or the only one was set: nothing expires until they agree, or it has kept its pace for an hour")
		} else {
			c.cfg.Logger.Info("clocks agree again")
		}
	}
}

// noteTime notes what the clocks of the nodes agree on. Reads go by it where shard
// time stands still between writes: what has expired is hidden at once.
func (c *Cluster) noteTime(at time.Time) {
	for ms := at.UnixMilli(); ; {
		known := c.agreed.Load()
		if ms <= known || c.agreed.CompareAndSwap(known, ms) {
			return
		}
	}
}

// awaitTime waits for the first time that the clocks agree on: what expired while the
// nodes were down must not be shown. Where they don't agree, nothing expires.
func (c *Cluster) awaitTime(ctx context.Context, shards []*shard) {
	const pause = 50 * time.Millisecond
	for range int(fresh / pause) {
		now, clocks := c.cfg.Clock.Now(), c.rounds.Clocks()
		for _, s := range shards { // the next tick may be a second away
			if m := s.member.Load(); m != nil && m.store != nil {
				if at, voters, _, agreed := c.shardTime(m, now, clocks); agreed && voters > 1 {
					c.noteTime(at)
				}
			}
		}
		if c.agreed.Load() != 0 || c.rest(ctx, nil, pause) != nil {
			return
		}
	}
}

// wakeTime moves the time of a shard that has stood still, ahead of what is to be
// written there: it is decided by it.
func (c *Cluster) wakeTime(s *shard, m *member) {
	if at := c.agreed.Load(); m.store != nil && at-s.told.Load() > 2*timeStep.Milliseconds() {
		c.tellTime(s, time.UnixMilli(at), c.cfg.Clock.Now())
	}
}

// fresh is how old a reading of a clock may be. A node is asked every second.
const fresh = 3 * timeStep

// shardTime returns the median of the clocks of a shard's voters, how many
// voters there are and were heard, and false if no majority of them agrees. m
// leads the shard.
func (c *Cluster) shardTime(m *member, now time.Time, clocks []confirm.Reading) (at time.Time, voters, heard int, agreed bool) {
	if c.net == nil {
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
		node := c.nodeOf(members[i].ID)
		for _, reading := range clocks {
			if node != c.cfg.Node && reading.Node == node && reading.Age >= 0 && reading.Age < fresh {
				others = append(others, now.Add(reading.Offset))
			}
		}
	}
	at, agreed = confirm.Median(now, others, voters)
	return at, voters, 1 + len(others), agreed
}

// tellTime queues a time command and waits for nothing. It tells no time that
// is not later than the last one, and none while the last is on its way.
// moment is this node's clock.
func (c *Cluster) tellTime(s *shard, at, moment time.Time) {
	ms := at.UnixMilli()
	if ms <= s.told.Load() || !s.telling.CompareAndSwap(false, true) {
		return
	}
	s.told.Store(ms)
	s.pace.note(at, moment)
	p := c.newProposal([]command.Command{{Kind: command.Time, Value: uint64(ms)}})
	p.forget = func() {
		s.timed.Store(p.index)
		s.telling.Store(false)
	}
	if err := s.queue.push(p); err != nil {
		p.answer() // refused: the next tick tries again
	}
}

package expiry

import (
	"sync"
	"time"

	"cloakroom"
)

// sweepGrace is how long a value stays after it has expired.
const sweepGrace = time.Hour

// grace records samples of each shard's time against this node's monotonic clock. Shard time follows the
// clocks of a majority, which can all be set wrong together. A jump forward would then wipe data irreversibly.
// So a value is wiped only after this process has seen it expired for an hour of uptime. A restart begins that
// hour again.
//
// grace is safe for concurrent use.
type grace struct {
	mu   sync.Mutex
	seen [cloakroom.MaxShards][]clockSample // each shard's samples, oldest first
}

// clockSample is a shard's time at one moment of this node's uptime.
type clockSample struct {
	at   time.Duration // this node's uptime
	time uint32        // shard time, in unix seconds
}

// graceStep is the least time between two samples, so an hour has about 60 of them.
const graceStep = time.Minute

// note records that the shard's clock shows time at the uptime now.
func (g *grace) note(shard cloakroom.ShardID, now time.Duration, time uint32) {
	g.mu.Lock()
	defer g.mu.Unlock()
	list := g.seen[shard]
	if len(list) > 0 && now < list[len(list)-1].at+graceStep {
		return
	}
	for len(list) > 1 && now-list[1].at >= sweepGrace {
		list = list[1:] // the next sample is old enough too
	}
	g.seen[shard] = append(list, clockSample{now, time})
}

// before returns the latest expiry, in Unix seconds of shard time, that may be wiped now, or 0 for none. It is
// at least [sweepGrace] in the past, both by this process's uptime and by shard time.
func (g *grace) before(shard cloakroom.ShardID, now time.Duration, time uint32) uint32 {
	g.mu.Lock()
	defer g.mu.Unlock()
	seen := uint32(0)
	for _, s := range g.seen[shard] {
		if now-s.at >= sweepGrace {
			seen = s.time
		}
	}
	const hour = uint32(sweepGrace / 1e9)
	return min(seen, time-min(time, hour))
}

// due returns a function that reports whether an erasure that was scheduled for the time at may be carried
// out now. An erasure gets the same grace period as an expiry, unless its delay is shorter than that period.
func (g *grace) due(shard cloakroom.ShardID, now time.Duration, shardTime uint32) func(at uint32, delay time.Duration) bool {
	before := g.before(shard, now, shardTime)
	return func(at uint32, delay time.Duration) bool {
		return at <= before || delay < sweepGrace && at <= shardTime
	}
}

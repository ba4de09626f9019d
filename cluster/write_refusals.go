package cluster

import (
	"errors"
	"time"

	"cloakroom"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
)

// refusalTicks is how long a shard must refuse writes before the node reports it. The report ends after as long
// without a refusal, or once the shard applies a command.
const refusalTicks = int64(time.Minute / local.TickInterval)

// refusals is a series of failed writes to a shard, between which its local replica has applied no command.
// It is immutable.
type refusals struct {
	first, last int64  // the ticks of the first and the last failure
	applied     uint64 // the replica's applied index during the series
	err         error  // of the last failure
}

// continues reports whether the series is not over at the tick now. r and m may be nil.
func (r *refusals) continues(m *groups.Member, now int64) bool {
	if r == nil || m == nil {
		return false
	}
	return m.Replica.AppliedIndex() == r.applied && now-r.last <= refusalTicks
}

// noteOutcome records how a write to the shard has ended. A lack of memory or disk space is reported by itself.
func (b *batcher) noteOutcome(p *proposal, err error, now int64) {
	if err == nil && p.index == 0 {
		return // a reservation is granted even if the log takes nothing
	}
	series := b.refusals.Load()
	m := b.Member()
	switch {
	case err == nil && series != nil:
		b.refusals.Store(nil)
	case err == nil, m == nil, errors.Is(err, cloakroom.ErrMemoryFull):
	case series.continues(m, now):
		b.refusals.Store(&refusals{first: series.first, last: now, applied: series.applied, err: err})
	default:
		b.refusals.Store(&refusals{first: now, last: now, applied: m.Replica.AppliedIndex(), err: err})
	}
}

// RefusingShards returns the shards with a replica on this node that have refused all writes for a minute, and the last
// error of one of them. A leader's own commands that advance a shard's time count too, so it needs no caller to notice.
func (c *Cluster) RefusingShards() (refusing []cloakroom.ShardID, reason error) {
	shards := c.groups.Shards.Load()
	if shards == nil {
		return nil, nil
	}
	for _, s := range *shards {
		series := c.writer.batchers[s.ShardID].refusals.Load()
		if series.continues(s.Member(), c.local.Ticks()) && series.last-series.first >= refusalTicks {
			refusing = append(refusing, s.ShardID)
			reason = series.err
		}
	}
	return refusing, reason
}

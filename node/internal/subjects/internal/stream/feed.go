package stream

import (
	"context"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/events"
	"cloakroom/node/internal/search"
	"cloakroom/node/internal/subjects/internal/expiry"
)

// Feed collects the changes of all shards for the streams of events: from the replicas
// on this node, and from other nodes for the rest.
type Feed struct {
	rings     *events.Feed
	cluster   func() *cluster.Cluster
	uptime    func() time.Duration
	Schedules [cloakroom.MaxShards]expiry.Schedule // each shard's upcoming expiries, for the [expiry.Announcer]
	Queues    search.Queues                        // changes that wait for the search index
}

// NewFeed returns a feed. The feed must exist before the cluster is opened, so it takes a function that
// returns the cluster later.
func NewFeed(shards int, of func() *cluster.Cluster, uptime func() time.Duration) (*Feed, error) {
	rings, err := events.New(events.Config{Shards: shards, Fresh: func(shard cloakroom.ShardID) bool { return of().Fresh(shard) }})
	if err != nil {
		return nil, err
	}
	return &Feed{rings: rings, cluster: of, uptime: uptime}, nil
}

// Watcher returns the watcher to which the local replica of a shard reports its changes.
func (f *Feed) Watcher(shard cloakroom.ShardID) cluster.Watcher {
	return &watcher{feed: f.rings, shard: shard, schedule: &f.Schedules[shard], queue: &f.Queues[shard]}
}

// Gaps counts how often a subscriber had missed changes.
func (f *Feed) Gaps() uint64 { return f.rings.Status().Gaps }

// watcher passes the changes of a shard to its event ring, expiry schedule and search queue. The goroutine
// that applies the log calls it, so it must not block.
type watcher struct {
	feed     *events.Feed
	shard    cloakroom.ShardID
	schedule *expiry.Schedule
	queue    *search.Queue
	batch    []events.Change // reused
}

// keptBatch is the largest capacity of watcher.batch that is kept for the next log entry.
const keptBatch = 4096

// Applied implements cluster.Watcher. It sends no event for a new pseudonym: no subscriber can have cached
// it, and an import would overflow the rings. Nor does it send one for a unique value that was taken over.
func (w *watcher) Applied(index uint64, changes []cluster.Change) {
	w.batch = w.batch[:0]
	for i := range changes {
		if w.queue.Active() {
			w.queue.Add(changes[i].Subject)
		}
		if changes[i].Due != 0 {
			w.schedule.Add(expiry.Due{Subject: changes[i].Subject, At: changes[i].Due})
		}
		if kind := events.Kind(changes[i].Kind); kind.Valid() {
			w.batch = append(w.batch, events.Change{Token: changes[i].Subject, Domain: changes[i].Domain, Kind: kind})
		}
	}
	if len(w.batch) > 0 {
		w.feed.Applied(w.shard, index, w.batch)
	}
	if cap(w.batch) > keptBatch {
		w.batch = nil
	}
}

// Restored implements cluster.Watcher.
func (w *watcher) Restored(index uint64) {
	w.feed.Restored(w.shard, index)
	w.schedule.Drop()
	w.queue.Reset()
}

// Changes returns the changes of a shard after a log index, for another node.
func (f *Feed) Changes(shard cloakroom.ShardID, after uint64, limit int) (list []cluster.LoggedChange, reach uint64, gap, more bool) {
	held, reach, ok := f.rings.Since(shard, after, limit, nil)
	if !ok {
		return nil, reach, true, false
	}
	list = make([]cluster.LoggedChange, len(held))
	for i, c := range held {
		list[i] = cluster.LoggedChange{Index: c.Index, Token: c.Token, Domain: c.Domain, Kind: uint8(c.Kind)}
	}
	return list, reach, false, reach < f.rings.Reach(shard)
}

// pollEvery is how often other nodes are asked for the changes of shards that
// have no replica here, while there is a subscriber.
const pollEvery = time.Second

// pollRounds limits the consecutive requests of one poll, if the other nodes have more changes.
const pollRounds = 64

// Poll fetches the changes of shards without an up-to-date local replica from other nodes, until ctx ends.
func (f *Feed) Poll(ctx context.Context) {
	var tries [cloakroom.MaxShards]int // consecutive failures
	wait.Every(ctx, pollEvery, func() {
		for range pollRounds {
			if f.rings.Subscribers() == 0 || !f.pollOnce(ctx, &tries) {
				break
			}
		}
	})
}

// pollOnce asks other nodes for the changes of all shards that have no up-to-date local replica. It reports
// whether more changes are ready.
func (f *Feed) pollOnce(ctx context.Context, tries *[cloakroom.MaxShards]int) (more bool) {
	var parts []cluster.ChangesPart
	try := 0
	for i := range f.cluster().Directory().Shards {
		shard := cloakroom.ShardID(i)
		if !f.cluster().Fresh(shard) {
			parts = append(parts, cluster.ChangesPart{Shard: shard, After: f.rings.Reach(shard)})
			try = max(try, tries[i])
		}
	}
	if len(parts) == 0 {
		return false
	}
	asked := f.uptime()
	f.cluster().Changes(ctx, parts, try)
	for i := range parts {
		part := &parts[i]
		if part.Err != nil {
			tries[part.Shard]++
			continue
		}
		tries[part.Shard] = 0
		m, ok := mirrorOf(part, asked)
		if ok {
			f.rings.Mirror(part.Shard, m)
		}
		more = more || ok && part.More && !part.Gap
	}
	return more
}

// mirrorOf converts another node's reply for the event ring. It returns false if the reply is invalid.
func mirrorOf(part *cluster.ChangesPart, asked time.Duration) (events.Mirror, bool) {
	m := events.Mirror{Gap: part.Gap, Reach: part.Reach, Changes: make([]events.Change, len(part.Changes))}
	for i, c := range part.Changes {
		m.Changes[i] = events.Change{Index: c.Index, Token: c.Token, Domain: c.Domain, Kind: events.Kind(c.Kind)}
		if !m.Changes[i].Kind.Valid() {
			return m, false
		}
	}
	if part.Complete && !part.More {
		m.Asked = asked
	}
	return m, true
}

package expiry

import (
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/subjects/internal/store"
)

const (
	announceEvery = 500 * time.Millisecond
	// walkStep bounds the subjects of one shard that a walk visits in one round.
	walkStep = 2048
)

// Announcer emits an event for each expiry. An expiry changes nothing in a shard, since reads simply hide
// the value. So the leader proposes a Touch command, which causes the event.
type Announcer struct {
	Config
	Schedules *[cloakroom.MaxShards]Schedule
	walks     [cloakroom.MaxShards]shardWalk
	batch     store.Batch
}

// shardWalk is the progress of one pass through all subjects of a shard, which finds their expiries for the [Schedule].
type shardWalk struct {
	running bool
	after   cloakroom.RecordToken
	from    uint32 // earlier expiries are scheduled, or were announced
}

// Run announces expiries until ctx ends.
func (a *Announcer) Run(ctx context.Context) {
	wait.Every(ctx, announceEvery, func() {
		a.batch = store.Batch{Rules: a.Access.Rules()}
		for _, shard := range a.batch.Rules.View.Shards {
			if !a.Cluster.Leads(shard.ID) {
				a.Schedules[shard.ID].Drop()
				a.walks[shard.ID] = shardWalk{}
			} else if err := a.round(ctx, shard.ID); err != nil && ctx.Err() == nil && !errors.Is(err, cloakroom.ErrUnavailable) {
				a.Logger.Warn("expiries could not be announced", "shard", shard.ID, "error", err)
			}
		}
		a.batch = store.Batch{} // copies of records must not outlast an erasure
	})
}

// round announces the due expiries of a shard, and advances its walk. After a failure, the next round
// repeats the step.
func (a *Announcer) round(ctx context.Context, shard cloakroom.ShardID) error {
	list, walk, now := &a.Schedules[shard], &a.walks[shard], uint32(a.Cluster.ReadTime(shard)/1000)
	for due := list.take(now); len(due) > 0; due = list.take(now) {
		if err := a.visit(ctx, shard, due); err != nil {
			for _, missed := range due {
				list.Add(missed)
			}
			return err
		}
	}
	if !walk.running {
		walk.from, walk.running = list.beginWalk(now)
		if !walk.running {
			return nil
		}
	}
	tokens, err := a.Cluster.Living(shard, walk.after, walkStep)
	if err == nil && len(tokens) == 0 {
		*walk = shardWalk{}
	}
	for some := range slices.Chunk(tokens, store.BatchSize) {
		due := make([]Due, len(some))
		for i, token := range some {
			due[i] = Due{token, walk.from}
		}
		if err := a.visit(ctx, shard, due); err != nil {
			return err
		}
		walk.after = some[len(some)-1]
	}
	return err
}

// visit reads the subjects in due. It causes an event for each one that has had an expiry since its Due.At, and schedules each
// one's next expiry.
func (a *Announcer) visit(ctx context.Context, shard cloakroom.ShardID, due []Due) error {
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	k := &a.batch
	subjects := make([]cloakroom.RecordToken, len(due))
	for i := range due {
		subjects[i] = due[i].Subject
	}
	if err := k.Read(ctx, a.Store, shard, cloakroom.Lease, subjects); err != nil {
		return err
	}
	// Advance the shard's time first, so that a replica that sends the event also hides the value.
	commands := []command.Command{{Kind: command.Time, Value: k.Records.Time}}
	for i := range due {
		head, there := k.Subject(i)
		if !there {
			continue
		}
		last, next := k.ExpiriesAround(i, &head)
		if next != 0 && next <= k.Now()+scheduleHorizon {
			a.Schedules[shard].Add(Due{subjects[i], next})
		}
		if last >= due[i].At {
			c := k.Command(command.Touch, i, &head)
			if a.Access.CheckView(k.Rules, 0) == nil { // a stale view may show a shorter retention that was since reverted
				c.Expiry = k.EarlyExpiry(i, &head)
			}
			commands = append(commands, c)
		}
	}
	if len(commands) == 1 {
		return nil
	}
	// A version mismatch needs no retry: the concurrent write has caused its own event.
	results, _, err := a.Cluster.Propose(ctx, shard, commands)
	if err == nil && slices.ContainsFunc(results, func(r command.Result) bool { return r.Code == command.StaleSchema }) {
		return cloakroom.ErrStaleSchema
	}
	return err
}

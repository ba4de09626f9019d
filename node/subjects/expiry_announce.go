package subjects

import (
	"context"
	"errors"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/internal/wait"
)

const (
	announceEvery = 500 * time.Millisecond
	// walkStep bounds the subjects of one shard that a walk visits in one round.
	walkStep = 2048
)

// Announcer emits an event for each expiry. An expiry changes nothing in a shard, since reads simply hide
// the value. So the leader proposes a Touch command, which causes the event. It needs cluster level 1.
type Announcer struct {
	service     *Service
	cluster     *cluster.Cluster
	schedules   *[cloakroom.MaxShards]schedule
	walks       [cloakroom.MaxShards]expiryWalk
	recordBatch recordBatch
}

// expiryWalk is how far a walk through a shard has come.
type expiryWalk struct {
	running bool
	after   cloakroom.Token
	from    uint32 // earlier expiries are scheduled, or were announced
}

// NewAnnouncer returns the announcer for the subjects of a service.
func NewAnnouncer(service *Service, feed *Feed) *Announcer {
	return &Announcer{service: service, cluster: service.cluster, schedules: &feed.schedules}
}

// Run announces expiries until ctx ends.
func (a *Announcer) Run(ctx context.Context) {
	wait.Every(ctx, announceEvery, func() {
		a.recordBatch = recordBatch{rules: a.service.currentRules()}
		for _, shard := range a.recordBatch.rules.view.Shards {
			if !a.cluster.Leads(shard.ID) || a.recordBatch.rules.view.Settings.Level == 0 {
				a.schedules[shard.ID].drop()
				a.walks[shard.ID] = expiryWalk{}
			} else if err := a.round(ctx, shard.ID); err != nil && ctx.Err() == nil && !errors.Is(err, cloakroom.ErrUnavailable) {
				a.service.log.Warn("expiries could not be announced", "shard", shard.ID, "error", err)
			}
		}
		a.recordBatch = recordBatch{} // copies of records must not outlast an erasure
	})
}

// round announces the due expiries of a shard, and advances its walk. After a failure, the next round
// repeats the step.
func (a *Announcer) round(ctx context.Context, shard cloakroom.ShardID) error {
	list, walk, now := &a.schedules[shard], &a.walks[shard], uint32(a.cluster.ReadTime(shard)/1000)
	for due := list.take(now); len(due) > 0; due = list.take(now) {
		if err := a.visit(ctx, shard, due); err != nil {
			for _, missed := range due {
				list.add(missed)
			}
			return err
		}
	}
	if !walk.running {
		if walk.from, walk.running = list.beginWalk(now); !walk.running {
			return nil
		}
	}
	tokens, err := a.cluster.Living(shard, walk.after, walkStep)
	if err == nil && len(tokens) == 0 {
		*walk = expiryWalk{}
	}
	for some := range slices.Chunk(tokens, sweepBatch) {
		due := make([]dueExpiry, len(some))
		for i, token := range some {
			due[i] = dueExpiry{token, walk.from}
		}
		if err := a.visit(ctx, shard, due); err != nil {
			return err
		}
		walk.after = some[len(some)-1]
	}
	return err
}

// visit announces each subject that has a past expiry at or after the time of its entry in due. It also
// schedules each subject's next expiry.
func (a *Announcer) visit(ctx context.Context, shard cloakroom.ShardID, due []dueExpiry) error {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	k, subjects := &a.recordBatch, make([]cloakroom.Token, len(due))
	for i := range due {
		subjects[i] = due[i].subject
	}
	if err := k.read(ctx, a.service, shard, cloakroom.Lease, subjects); err != nil {
		return err
	}
	// Advance the shard's time first, so that a replica that sends the event also hides the value.
	commands := []command.Command{{Kind: command.Time, Value: k.records.Time}}
	for i := range due {
		head, there := k.subject(i)
		if !there {
			continue
		}
		last, next := k.expiriesAround(i, &head)
		if next != 0 && next <= k.now()+scheduleHorizon {
			a.schedules[shard].add(dueExpiry{subjects[i], next})
		}
		if last >= due[i].at {
			c := k.command(command.Touch, i, &head)
			if a.service.checkView(k.rules, 0) == nil { // a stale view may hold a retention cut that was reverted
				c.Expiry = k.earlyExpiry(i, &head)
			}
			commands = append(commands, c)
		}
	}
	if len(commands) == 1 {
		return nil
	}
	// A version mismatch needs no retry: the concurrent write has caused its own event.
	results, _, err := a.cluster.Propose(ctx, shard, commands)
	if err == nil && slices.ContainsFunc(results, func(r command.Result) bool { return r.Code == command.StaleSchema }) {
		return cloakroom.ErrStaleSchema
	}
	return err
}

// expiriesAround returns the last past and the first future expiry of subject i and its
// values, 0 where there is none.
func (k *recordBatch) expiriesAround(i int, head *command.SubjectRecord) (last, next uint32) {
	note := func(end uint32) {
		if end <= k.now() {
			last = max(last, end)
		} else if next == 0 || end < next {
			next = end
		}
	}
	note(head.Expiry)
	for v := range k.values(i) {
		note(v.end)
	}
	return last, next
}

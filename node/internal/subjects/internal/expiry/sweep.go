// Package expiry does the background work for values that expire. Reads hide an expired value by themselves.
//
// A node runs [Sweeper.Run], which wipes expired subjects and values, and [Announcer.Run], which emits an event
// for each expiry. Both act only on the shards that the node leads. A [Counter] says how many values expire soon.
package expiry

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/collector"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/gate"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
	"cloakroom/node/record"
)

// sweepEvery is how often the sweeper runs. It wipes subjects an hour after their expiry, although reads hide them immediately.
// The hour leaves time to correct wrong clocks (sweep_grace.go).
const sweepEvery = 10 * time.Second

// Config holds the dependencies of a Sweeper and an Announcer. Every field is required.
type Config struct {
	Cluster *cluster.Cluster
	Records *record.Codec
	Access  *access.Control
	Store   *store.Store
	Flags   *flags.Manager
	Gate    *gate.Gate
	Logger  *slog.Logger
	Uptime  func() time.Duration
	Random  io.Reader
	Reads   *wait.Reads // a count yields to them; may be nil
}

// Sweeper wipes expired subjects and values, and starts the scheduled erasures that are due.
type Sweeper struct {
	Config
	// EraseDue carries out the scheduled erasures of a shard for which due reports true.
	EraseDue func(ctx context.Context, shard cloakroom.ShardID, due func(at uint32, delay time.Duration) bool) error

	grace   grace
	scrub   scrub
	linkDue [cloakroom.MaxShards]atomic.Int64 // uptime of the next [Sweeper.LinkShard]
	settled atomic.Pointer[directory.View]    // has only the ExpiredSlots that every node knows; nil at first

	subjects, values atomic.Uint64 // numbers of subjects and values wiped
}

// Run sweeps until ctx ends.
func (s *Sweeper) Run(ctx context.Context) {
	wait.Every(ctx, sweepEvery, func() {
		// Only a garbage collection wipes allocations made in securemem.Do, so an idle node needs one too.
		collector.ReleaseMemory(sweepEvery / 2)
		for _, shard := range s.Cluster.Directory().Shards {
			if err := s.Shard(ctx, shard.ID); err != nil && ctx.Err() == nil && s.Cluster.Leads(shard.ID) { // else the next leader sweeps
				s.Logger.Warn("cannot delete expired values", "shard", shard.ID, "error", err)
			}
			if err := s.LinkShard(ctx, shard.ID); err != nil && ctx.Err() == nil && s.Cluster.Leads(shard.ID) {
				s.Logger.Warn("cannot link pseudonyms to their flags", "shard", shard.ID, "error", err)
			}
		}
	})
}

// Shard sweeps one shard. If this node leads it, Shard wipes all subjects whose grace period is over, in small
// batches so that other writes get through, and some expired fields (sweep_fields.go). On a follower it only
// samples the shard's time, in case the node becomes leader.
func (s *Sweeper) Shard(ctx context.Context, shard cloakroom.ShardID) error {
	time := uint32(min(s.Cluster.ShardTime(shard)/1000, math.MaxUint32))
	if time == 0 {
		return nil // no local replica, or the shard has no time yet
	}
	// A fast clock may have left shard time in the future.
	time -= min(time, uint32(s.Cluster.TimeAhead().Seconds()))
	now := s.Uptime()
	s.grace.note(shard, now, time)
	if s.Cluster.Directory().AwaitsAcceptance() { // a restore may lack legal holds that were placed after its backup
		return nil
	}
	return errors.Join(s.EraseDue(ctx, shard, s.grace.due(shard, now, time)), s.wipeExpired(ctx, shard, s.grace.before(shard, now, time)))
}

// wipeExpired wipes what has expired by the time before.
func (s *Sweeper) wipeExpired(ctx context.Context, shard cloakroom.ShardID, before uint32) error {
	if before == 0 {
		return nil
	}
	var after cloakroom.RecordToken
	for {
		next, err := s.sweepSome(ctx, shard, after, before)
		if err != nil {
			return err
		}
		if next == (cloakroom.RecordToken{}) {
			return s.scrubShard(ctx, shard, before)
		}
		after = next
	}
}

// sweepSome wipes the next batch of subjects whose expiry is at most before. It returns the last record token that
// it examined, or zero if none is left.
func (s *Sweeper) sweepSome(ctx context.Context, shard cloakroom.ShardID, after cloakroom.RecordToken, before uint32) (cloakroom.RecordToken, error) {
	if !s.Cluster.Leads(shard) {
		return cloakroom.RecordToken{}, nil
	}
	tokens, err := s.Cluster.Expired(shard, after, before, store.BatchSize)
	if err != nil || len(tokens) == 0 {
		return cloakroom.RecordToken{}, err
	}
	if err := s.noteSlots(ctx, shard, tokens, before); err != nil {
		return after, err
	}
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	k := store.Batch{Rules: s.Access.Rules()}
	if err := k.Read(ctx, s.Store, shard, cloakroom.Lease, tokens); err != nil {
		return after, err
	}
	var w wipeBatch
	var linked []cloakroom.RecordToken // record tokens of all pseudonyms of the people who have secondary pseudonyms
	var withLogins []directory.ID
	for i, token := range tokens {
		subject, there := k.Subject(i)
		if !there || k.Held(i, &subject) || subject.Expiry == 0 || subject.Expiry > before {
			continue // under a legal hold, or erased or rewritten since it was listed
		}
		id, err := s.Records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return after, err
		}
		if s.Store.AwaitsErasure(id) {
			continue // keep the subject record for the erasure's receipt; the scrub wipes the values
		}
		c, err := s.Store.RemoveAll(k.Rules, id, command.Expire)
		if err != nil {
			return after, err
		}
		c.Expiry = subject.Expiry // the shard refuses the command if the expiry has changed
		var fields []*access.Field
		for v := range k.Values(i) {
			fields = append(fields, v.Field)
		}
		w.add(c, fields)
		if subject.Expiry != store.PlaceholderExpiry && len(s.Cluster.LoginsOf(token)) > 0 {
			withLogins = append(withLogins, directory.ID(token))
		}
		if secondaries := subject.Links.Secondaries(); len(secondaries) > 0 {
			linked = append(append(linked, token), secondaries...)
		}
	}
	if err := s.Gate.Trail.RecordExpiry(linked); err != nil { // a broken audit log must not delay wiping
		s.Logger.Warn("an expiry could not be recorded", "error", err)
	}
	if len(withLogins) > 0 { // first, because nothing would find these links after the wipe
		if err := s.Cluster.SetLogins(ctx, directory.SetLogins{Forget: withLogins}); err != nil {
			return after, err
		}
	}
	if err := s.wipe(ctx, shard, &w); err != nil {
		return after, err
	}
	return tokens[len(tokens)-1], nil
}

// linkEvery is how often a shard's leader looks for flagged people whose secondary pseudonyms the directory
// has not linked to them.
const linkEvery = time.Hour

// LinkShard links the secondary pseudonyms of flagged people in the directory, where a failure or a cluster level below 2 left
// that undone. It works only on the shard's leader, and at most once per linkEvery.
func (s *Sweeper) LinkShard(ctx context.Context, shard cloakroom.ShardID) error {
	view, now := s.Cluster.Directory(), s.Uptime()
	if !flags.NeedsLinks(view) || !s.Cluster.Leads(shard) || now < time.Duration(s.linkDue[shard].Load()) {
		return nil
	}
	var people []flags.Person
	for f := range view.Flags.All() {
		if f.Kind != directory.SourceBlock && !f.Kind.OfTakeover() && view.ShardOf(f.Slot) == shard {
			people = append(people, flags.Person{Slot: f.Slot, Token: cloakroom.RecordToken(f.Token)})
		}
	}
	people = slices.CompactFunc(people, func(a, b flags.Person) bool { return a.Token == b.Token })
	for some := range slices.Chunk(people, store.BatchSize) {
		ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
		err := s.Flags.Link(ctx, some...)
		cancel()
		if err != nil {
			return err
		}
	}
	s.linkDue[shard].Store(int64(now + linkEvery))
	return nil
}

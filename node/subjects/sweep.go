package subjects

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/command"
	"cloakroom/internal/collector"
	"cloakroom/internal/wait"
)

// The sweeper wipes subjects an hour after their expiry, although reads hide them immediately. The hour leaves
// time to correct wrong clocks (sweep_grace.go).
const (
	sweepEvery = 10 * time.Second
	sweepBatch = 256 // subjects of one shard in one entry

	// sweepTimeout limits the read and the proposal of one batch, so that a shard without a majority does
	// not block the sweep of the others.
	sweepTimeout = 5 * time.Second
)

// Sweeper wipes expired subjects and values.
type Sweeper struct {
	service *Service
	cluster *cluster.Cluster
	grace   grace
	scrub   scrub
	linkDue [cloakroom.MaxShards]atomic.Int64 // uptime of the next [Sweeper.LinkShard]

	subjects, values atomic.Uint64 // wiped
}

// NewSweeper returns the sweeper for the subjects of a service.
func NewSweeper(service *Service) *Sweeper {
	return &Sweeper{service: service, cluster: service.cluster}
}

// Run sweeps until ctx ends.
func (s *Sweeper) Run(ctx context.Context) {
	wait.Every(ctx, sweepEvery, func() {
		// Only a garbage collection wipes allocations made in securemem.Do, so an idle node needs one too.
		collector.Tidy(sweepEvery / 2)
		for _, shard := range s.cluster.Directory().Shards {
			if err := s.Shard(ctx, shard.ID); err != nil && ctx.Err() == nil && s.cluster.Leads(shard.ID) { // else the next leader sweeps
				s.service.log.Warn("cannot delete expired values", "shard", shard.ID, "error", err)
			}
			if err := s.LinkShard(ctx, shard.ID); err != nil && ctx.Err() == nil && s.cluster.Leads(shard.ID) {
				s.service.log.Warn("cannot link pseudonyms to their flags", "shard", shard.ID, "error", err)
			}
		}
	})
}

// Shard sweeps one shard. If this node leads it, Shard wipes all subjects whose grace period is over, in small
// batches so that other writes get through, and some expired fields (sweep_fields.go). On a follower it only
// samples the shard's time, in case the node becomes leader.
func (s *Sweeper) Shard(ctx context.Context, shard cloakroom.ShardID) error {
	time := uint32(min(s.cluster.ShardTime(shard)/1000, math.MaxUint32))
	if time == 0 {
		return nil // no local replica, or the shard has no time yet
	}
	// A fast clock may have left shard time in the future.
	time -= min(time, uint32(s.cluster.TimeAhead().Seconds()))
	now := s.service.uptime()
	s.grace.note(shard, now, time)
	before := s.grace.before(shard, now, time)
	if before == 0 {
		return nil
	}
	var after cloakroom.Token
	for {
		next, err := s.sweepSome(ctx, shard, after, before)
		if err != nil {
			return err
		}
		if next == (cloakroom.Token{}) {
			return s.scrubShard(ctx, shard, before)
		}
		after = next
	}
}

// sweepSome wipes the next batch of subjects whose expiry is at most before. It returns the last token that
// it examined, or zero if none is left.
func (s *Sweeper) sweepSome(ctx context.Context, shard cloakroom.ShardID, after cloakroom.Token, before uint32) (cloakroom.Token, error) {
	if !s.cluster.Leads(shard) {
		return cloakroom.Token{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	tokens, err := s.cluster.Expired(shard, after, before, sweepBatch)
	if err != nil || len(tokens) == 0 {
		return cloakroom.Token{}, err
	}
	k := recordBatch{rules: s.service.currentRules()}
	if err := k.read(ctx, s.service, shard, cloakroom.Lease, tokens); err != nil {
		return after, err
	}
	var w wipeBatch
	var linked []cloakroom.Token // of the people with several pseudonyms
	for i, token := range tokens {
		subject, there := k.subject(i)
		if !there || k.held(i, &subject) || subject.Expiry == 0 || subject.Expiry > before {
			continue // held, or erased or written since
		}
		c, err := s.expire(k.rules, token, subject)
		if err != nil {
			return after, err
		}
		var fields []*field
		for v := range k.values(i) {
			fields = append(fields, v.field)
		}
		w.add(c, fields)
		if aliases := subject.Links.Aliases(); len(aliases) > 0 {
			linked = append(append(linked, token), aliases...)
		}
	}
	if err := s.service.auditTrail.RecordExpiry(linked); err != nil { // a broken audit log must not delay wiping
		s.service.log.Warn("an expiry could not be recorded", "error", err)
	}
	if err := s.wipe(ctx, shard, &w); err != nil {
		return after, err
	}
	return tokens[len(tokens)-1], nil
}

// expire returns the command that wipes a subject if its expiry is unchanged.
func (s *Sweeper) expire(rules *rules, token cloakroom.Token, subject command.SubjectRecord) (command.Command, error) {
	var d draft
	var err error
	if d.id, err = s.service.records.IDOf(cloakroom.SubjectField, token); err != nil {
		return command.Command{}, err
	}
	if err := s.service.listAll(rules, &d, command.Expire); err != nil {
		return command.Command{}, err
	}
	d.command.Expiry = subject.Expiry
	return d.command, nil
}

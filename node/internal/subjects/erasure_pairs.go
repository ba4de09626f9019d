package subjects

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
	"cloakroom/node/internal/subjects/internal/store"
)

// Up to 0.12.0, flags linked a person who awaited erasure to those who had taken their login or a value. An upgrade, a
// restore or a node of 0.12.0 can bring such pairs, so every sweep turns those that it finds into unrelated people.

var errUnconvertedPair = cloakroom.Because(cloakroom.ErrUnavailable,
	"an earlier release has scheduled this erasure by taking a login back, and it is not converted yet: "+
		"repeat this call in a minute, or when the upgrade is finished or the restore accepted")

// convertPairs removes the links that these flags of a shard hold, for as long as this node leads the shard.
func (s *Service) convertPairs(ctx context.Context, shard cloakroom.ShardID, list []directory.Flag) error {
	var takeovers []directory.Flag
	for _, f := range list {
		if !s.cluster.Leads(shard) {
			return nil
		}
		if f.Kind != directory.ScheduledErasure {
			takeovers = append(takeovers, f)
		} else if err := s.convertErasure(ctx, f); err != nil && !errors.Is(err, store.ErrChanged) {
			return err
		}
	}
	if !s.cluster.Directory().Features().OwnErasures() {
		return nil // the cluster can still go back to 0.12.0, whose revert needs these flags
	}
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	_, err := s.flags.Lift(ctx, takeovers) // the subject records keep the marks of what was taken
	return err
}

// convertErasure makes an erasure that names another person an ordinary one, with the same date. The hold comes first,
// because the name is the only way to find it.
func (s *Service) convertErasure(ctx context.Context, erasure directory.Flag) error {
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	if err := s.copySharedHold(ctx, &erasure); err != nil {
		return err
	}
	ordinary := erasure
	ordinary.First = directory.ID{}
	change := directory.SetFlags{Lift: []directory.Flag{erasure}, Place: []directory.Flag{ordinary}}
	if s.cluster.Directory().Features().OwnErasures() {
		_, err := s.store.SwapFlags(ctx, change.Lift, change.Place)
		return err
	}
	// Below level 11 the change has no condition, and would undo a cancellation. This release refuses to cancel such an
	// erasure, but a node of 0.12.0 may have done so.
	if err := s.flags.CatchUp(ctx); err != nil {
		return err
	}
	now := s.cluster.Directory().Flags.Get(erasure.Slot, cloakroom.RecordToken(erasure.Token), directory.ScheduledErasure)
	if now == nil || *now != erasure {
		return store.ErrChanged
	}
	return s.flags.Commit(ctx, change)
}

// copySharedHold gives the person of an erasure the hold that covers them, if there is one, as their own.
func (s *Service) copySharedHold(ctx context.Context, erasure *directory.Flag) error {
	token := cloakroom.RecordToken(erasure.Token)
	hold := s.store.HoldOf(s.cluster.Directory(), erasure.Slot, token)
	if hold == nil {
		return nil
	}
	p, err := s.flags.ByToken(ctx, token)
	if err != nil || p.Record.Erased {
		return err
	}
	if !s.flags.Held(&p) {
		own := s.flags.New(&p, directory.LegalHold)
		own.Since = hold.Since
		if err := s.flags.Commit(ctx, directory.SetFlags{Place: []directory.Flag{own}}); err != nil {
			return err
		}
		entry := audit.Entry{Action: "hold", Asked: 1, Found: 1, Outcome: "ok"}
		if err := s.gate.Trail.Write(ctx, &entry, []cloakroom.Pseudonym{p.ID}); err != nil {
			s.log.Warn("a hold could not be recorded", "error", err)
		}
	}
	_, err = s.flags.CopyHold(ctx, &p)
	return err
}

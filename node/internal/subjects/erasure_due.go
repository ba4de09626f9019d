package subjects

import (
	"context"
	"crypto/rand"
	"errors"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/internal/tombstone"
	"cloakroom/node/audit"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

// eraseDue carries out the scheduled erasures of a shard that this node leads. A person's flags are lifted last, so the
// next sweep completes an erasure that has failed halfway. An erasure of a pair waits for the sweep after its conversion.
func (s *Service) eraseDue(ctx context.Context, shard cloakroom.ShardID,
	due func(at uint32, delay time.Duration) bool) error {
	view := s.cluster.Directory()
	if view.Flags.Count(directory.ScheduledErasure) == 0 && !view.Flags.HasTakeovers() {
		return nil
	}
	var ready, pairs []directory.Flag
	for slot := range cloakroom.Slot(cloakroom.Slots) {
		if view.ShardOf(slot) != shard || !s.cluster.Leads(shard) {
			continue
		}
		for _, f := range view.Flags.In(slot) {
			delay := time.Duration(f.Due-f.Since) * time.Second
			if f.OfPair() {
				pairs = append(pairs, f)
			} else if f.Kind == directory.ScheduledErasure && due(view.EraseAt(&f), delay) {
				ready = append(ready, f)
			}
		}
	}
	return errors.Join(s.eraseAll(ctx, shard, ready), s.convertPairs(ctx, shard, pairs))
}

// eraseAll carries out scheduled erasures, for as long as this node leads their shard.
func (s *Service) eraseAll(ctx context.Context, shard cloakroom.ShardID, list []directory.Flag) error {
	for _, f := range list {
		if !s.cluster.Leads(shard) {
			break
		}
		err := s.eraseFlagged(ctx, f)
		heldOrChanged := errors.Is(err, cloakroom.ErrHeld) || errors.Is(err, cloakroom.ErrVersion)
		if err != nil && !heldOrChanged {
			return err
		}
	}
	return nil
}

// eraseFlagged erases the person of a scheduled erasure under each pseudonym, because an import after a loss turns
// secondary pseudonyms into separate subjects. It returns [cloakroom.ErrVersion] if the erasure was
// cancelled meanwhile.
func (s *Service) eraseFlagged(ctx context.Context, flag directory.Flag) error {
	ctx, cancel := context.WithTimeout(ctx, store.BatchTimeout)
	defer cancel()
	first := cloakroom.RecordToken(flag.Token)
	linked := s.cluster.Directory().Flags.Linked(flag.Slot, first)
	for _, token := range append([]cloakroom.RecordToken{first}, linked...) {
		id, err := s.records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return err
		}
		p, err := s.flags.ByID(ctx, id)
		if err != nil {
			return err
		}
		rules := s.access.Rules() // the flag must be checked after the version was read; store/scheduled.go says why
		if err := s.access.CheckView(rules, 0); err != nil {
			return err
		}
		if current := s.store.ScheduledErasure(rules.View, id); current == nil || *current != flag {
			return cloakroom.ErrVersion
		}
		if !p.Record.Erased && s.flags.Protected(&p) {
			return cloakroom.ErrHeld
		}
		references, _ := s.store.ReferencesOf(ctx, &p.Subject) // if this fails, the sweeper removes the forwards later
		if err := s.eraseIfUnchanged(ctx, &p); err != nil {
			return err
		}
		s.store.RemoveForwards(ctx, references)
		if token == first { // audit entries for the secondary pseudonyms would show which pseudonyms are one person
			entry := audit.Entry{Action: "erase-scheduled", Asked: 1, Found: 1, Outcome: "ok"}
			if err := s.gate.Trail.Write(ctx, &entry, []cloakroom.Pseudonym{id}); err != nil {
				// A broken audit log must not delay erasures.
				s.log.Warn("an erasure could not be recorded", "error", err)
			}
		}
	}
	_, err := s.flags.Lift(ctx, s.cluster.Directory().Flags.Of(flag.Slot, first))
	return err
}

// eraseIfUnchanged erases a person unless they have changed since they were read, and confirms the erasure.
// For a person who is already erased, it completes the ledger entry and the wait for the replicas.
func (s *Service) eraseIfUnchanged(ctx context.Context, p *flags.Person) error {
	rules := s.access.Rules()
	c, err := s.store.RemoveAll(rules, p.ID, command.Erase)
	if err != nil {
		return err
	}
	c.Flags = command.HasExpected
	c.Expected = p.Record.Version
	_, _ = rand.Read(c.Version[:]) // never fails
	blocks, err := s.flags.BlocksOwned(ctx, p)
	if err != nil {
		return err
	}
	if len(blocks) > 0 {
		c.Version = tombstone.BlockedVersion(len(blocks))
	}
	done, err := s.applyErase(ctx, rules, p, c)
	if err != nil {
		return err
	}
	_, err = s.confirm(ctx, &done)
	return err
}

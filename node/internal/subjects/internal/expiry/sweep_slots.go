package expiry

import (
	"context"
	"maps"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/subjects/internal/store"
)

// noteSlots returns once every node knows that subjects have expired in the slots of a batch. A write that creates
// one of these subjects again then does not call it new.
//
// That waits for the slowest node. So it also covers the shard's later batches, whose expiry is at most before, and is
// not repeated for slots that an earlier call has covered.
func (s *Sweeper) noteSlots(
	ctx context.Context, shard cloakroom.ShardID, batch []cloakroom.RecordToken, before uint32,
) error {
	view := s.Cluster.Directory()
	if view.ExpiredSlots == nil {
		return nil
	}
	slots := map[cloakroom.Slot]bool{}
	if err := s.addSlots(slots, batch); err != nil {
		return err
	}
	if settled := s.settled.Load(); settled != nil && len(missingSlots(settled, slots)) == 0 {
		return nil
	}
	for len(batch) > 0 {
		var err error
		batch, err = s.Cluster.Expired(shard, batch[len(batch)-1], before, store.BatchSize)
		if err != nil {
			return err
		}
		if err := s.addSlots(slots, batch); err != nil {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(ctx, s.Cluster.ViewLease()+store.BatchTimeout)
	defer cancel()
	if missing := missingSlots(view, slots); len(missing) > 0 {
		note := &directory.Command{NoteExpiry: &directory.NoteExpiry{Slots: missing}}
		if err := s.Cluster.Order(ctx, note); err != nil {
			return err
		}
	}
	// Even if no slot was missing, an earlier sweep may have ended before this step.
	view = s.Cluster.Directory()
	if err := s.Cluster.SettleView(ctx, view.Epoch); err != nil {
		return err
	}
	s.settled.Store(&directory.View{ExpiredSlots: view.ExpiredSlots})
	return nil
}

// addSlots adds the slots of subjects to a set.
func (s *Sweeper) addSlots(slots map[cloakroom.Slot]bool, subjects []cloakroom.RecordToken) error {
	for _, token := range subjects {
		id, err := s.Records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return err
		}
		slots[s.Records.Slot(id)] = true
	}
	return nil
}

// missingSlots returns those of the slots in which the view knows of no expiry.
func missingSlots(view *directory.View, slots map[cloakroom.Slot]bool) []cloakroom.Slot {
	return slices.DeleteFunc(slices.Sorted(maps.Keys(slots)), view.MayHaveExpired)
}

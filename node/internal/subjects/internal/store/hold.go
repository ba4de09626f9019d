package store

import (
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// HoldOf returns the directory's legal hold on the person with that record token, or nil.
//
// Up to 0.12.0, a scheduled erasure could name another person, whose hold then covered this one too. That hold counts
// until the sweep has converted the pair.
func (s *Store) HoldOf(view *directory.View, slot cloakroom.Slot, token cloakroom.RecordToken) *directory.Flag {
	if view.Flags.Count(directory.LegalHold) == 0 {
		return nil
	}
	var seen []cloakroom.RecordToken
	for !slices.Contains(seen, token) {
		if hold := view.Flags.Get(slot, token, directory.LegalHold); hold != nil {
			return hold
		}
		erasure := view.Flags.Get(slot, token, directory.ScheduledErasure)
		if erasure == nil || !erasure.OfPair() {
			return nil
		}
		seen = append(seen, token)
		token = cloakroom.RecordToken(erasure.First)
		id, err := s.Records.IDOf(cloakroom.SubjectField, token)
		if err != nil {
			return nil
		}
		slot = s.Records.Slot(id)
	}
	return nil
}

package store

import (
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// A person is replaced if another has taken their source back, which schedules their erasure. They then share the hold and
// the erasure of that other person. Nothing is copied for this, so a hold or an erasure does no further work.

// Replacers returns the person who has replaced the one with that record token, then the person who has replaced that
// one, and so on. It returns none for anybody who is not replaced.
func (s *Store) Replacers(view *directory.View, slot cloakroom.Slot, token cloakroom.RecordToken) (chain []Replacer) {
	for {
		flag := view.Flags.Get(slot, token, directory.ScheduledErasure)
		if flag == nil || flag.First == (directory.ID{}) {
			return chain
		}
		token = cloakroom.RecordToken(flag.First)
		id, err := s.Records.IDOf(cloakroom.SubjectField, token)
		if err != nil || slices.ContainsFunc(chain, func(r Replacer) bool { return r.Token == token }) {
			return chain
		}
		slot = s.Records.Slot(id)
		chain = append(chain, Replacer{slot, token})
	}
}

// Replacer is a person who has taken a source back.
type Replacer struct {
	Slot  cloakroom.Slot
	Token cloakroom.RecordToken
}

// SharedHold returns the legal hold that a replaced person shares, or nil.
func (s *Store) SharedHold(view *directory.View, slot cloakroom.Slot, token cloakroom.RecordToken) *directory.Flag {
	if view.Flags.Count(directory.LegalHold) == 0 {
		return nil
	}
	for _, r := range s.Replacers(view, slot, token) {
		if hold := view.Flags.Get(r.Slot, r.Token, directory.LegalHold); hold != nil {
			return hold
		}
	}
	return nil
}

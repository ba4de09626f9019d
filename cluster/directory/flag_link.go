package directory

import (
	"slices"

	"cloakroom"
)

// A [Link] gives a secondary pseudonym the flags of its person, even if the shard that connected the two is lost.
// All pseudonyms of a person share a slot. A link lasts as long as the person has a flag.

// First returns the record token that holds the flags of token: the target of its link, or else token itself.
func (s *Flags) First(slot cloakroom.Slot, token cloakroom.RecordToken) cloakroom.RecordToken {
	if link := firstOfKind(s.direct(slot, token), Link); link != nil {
		return cloakroom.RecordToken(link.First)
	}
	return token
}

// Linked returns the other tokens that share the flags of a token.
func (s *Flags) Linked(slot cloakroom.Slot, token cloakroom.RecordToken) (others []cloakroom.RecordToken) {
	first := s.First(slot, token)
	if first != token {
		others = append(others, first)
	}
	for _, f := range s.In(slot) {
		if f.Kind == Link && f.First == ID(first) && f.Token != ID(token) {
			others = append(others, cloakroom.RecordToken(f.Token))
		}
	}
	return others
}

// dropUnusedLinks removes the links of a slot that lead to no flag.
func (s *Flags) dropUnusedLinks(slot cloakroom.Slot) {
	for _, f := range s.In(slot) { // set copies the list, so it is safe to call in this loop
		if f.Kind == Link && !slices.ContainsFunc(s.direct(slot, cloakroom.RecordToken(f.First)), func(f Flag) bool { return f.Kind != Link }) {
			s.set(f, false)
		}
	}
}

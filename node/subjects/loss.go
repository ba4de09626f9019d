package subjects

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// A loss must not look like an erasure. Until an operator has accepted it, a shard that may
// have lost subjects calls an id missing only if it has the mark of its erasure.

// errMayBeLost is the answer about every other id or source that such a shard does not know.
var errMayBeLost = cloakroom.Because(cloakroom.ErrUnavailable, "its shard has lost subjects, and this may be one of them: an operator has to accept the loss")

// mayHaveLost reports whether the shard of a slot is such a one. It is asked after the read:
// the view of the request may be from before the loss.
func (s *finder) mayHaveLost(slot cloakroom.Slot) bool {
	view := s.cluster.Directory()
	return view.Shards[view.ShardOf(slot)].Loss != nil
}

// unknown returns the answer about an id of which the caller may know nothing.
func (s *finder) unknown(id cloakroom.Pseudonym) error {
	if s.mayHaveLost(s.records.Slot(id)) {
		return errMayBeLost
	}
	return cloakroom.ErrNotFound
}

// absence is the same for id i of a read whose last column holds the subject records.
func (s *finder) absence(r *read, i int) idState {
	if !s.mayHaveLost(r.slots[i]) {
		return absent
	}
	if subject, err := command.DecodeSubject(r.record(i, r.columns-1)); err == nil && subject.Erased && r.covers(subject.Domain) {
		return absent
	}
	return unreachable
}

package subjects

import (
	"cloakroom"
	"cloakroom/cluster/command"
)

// A loss must not look like an erasure. Until an operator accepts the loss, a shard that may have lost
// subjects reports an id as missing only if it holds the id's erasure mark.

// errMayBeLost is the error for an unknown id or source in a shard with an unaccepted loss.
var errMayBeLost = cloakroom.Because(cloakroom.ErrUnavailable, "its shard has lost subjects, and this may be one of them: an operator has to accept the loss")

// mayHaveLost reports whether the shard of a slot has an unaccepted loss. Call it after the read: it uses
// the newest view, because the request's view may predate the loss.
func (s *finder) mayHaveLost(slot cloakroom.Slot) bool {
	view := s.cluster.Directory()
	return view.Shards[view.ShardOf(slot)].Loss != nil
}

// notFoundError returns the error for an id that does not exist or that the caller may not see.
func (s *finder) notFoundError(id cloakroom.Pseudonym) error {
	if s.mayHaveLost(s.records.Slot(id)) {
		return errMayBeLost
	}
	return cloakroom.ErrNotFound
}

// missingState returns the state of id i, for which r found nothing visible: absent, or unreachable if the
// subject may be lost. The last column of r must hold the subject records.
func (s *finder) missingState(r *read, i int) idState {
	if !s.mayHaveLost(r.slots[i]) {
		return absent
	}
	if subject, err := command.DecodeSubject(r.record(i, r.columns-1)); err == nil && subject.Erased && r.covers(subject.Domain) {
		return absent
	}
	return unreachable
}

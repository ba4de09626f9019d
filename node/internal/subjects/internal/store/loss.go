package store

import "cloakroom"

// A loss must not look like an erasure. Until an operator accepts the loss, a shard that may have lost
// subjects reports an id as missing only if it holds the id's tombstone.

// ErrMayBeLost is the error for an unknown id or source in a shard with an unaccepted loss.
var ErrMayBeLost = cloakroom.Because(cloakroom.ErrUnavailable, "its shard has lost subjects in a restore or a failure, and this may be one of them: an operator has to accept the loss")

// MayHaveLost reports whether the shard of a slot has a loss of data that no operator has accepted yet.
// Call it after the read: it uses the newest view, because the request's view may predate the loss.
func (s *Store) MayHaveLost(slot cloakroom.Slot) bool {
	view := s.Cluster.Directory()
	return view.Shards[view.ShardOf(slot)].Loss != nil
}

// NotFoundError returns the error for an id that does not exist or that the caller may not see.
func (s *Store) NotFoundError(id cloakroom.Pseudonym) error {
	if s.MayHaveLost(s.Records.Slot(id)) {
		return ErrMayBeLost
	}
	return cloakroom.ErrNotFound
}

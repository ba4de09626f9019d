package subjects

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/node/internal/access"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

// A cluster of `up --memory-only` is refilled at sign-in. Once it has lost people, an unknown pseudonym may
// belong to somebody who will come back, so its erasure must be remembered even after the loss is accepted.

var (
	errUnknownDomain = cloakroom.Because(cloakroom.ErrNotFound,
		"nothing was erased, and somebody whom this memory-only cluster has lost can come back: "+
			"erase with a grant for all domains, or store a placeholder under the pseudonym first")
	errUnknownVersion = cloakroom.Because(cloakroom.ErrNotFound,
		"nothing was erased, and somebody whom this memory-only cluster has lost can come back: erase without If-Match")
	errUnknownSources = cloakroom.Because(cloakroom.ErrConflict,
		"the pseudonym is marked as erased, but nobody was stored under it, so no source is known: "+
			"name each one to 'cloakroom sources block'")
)

// awaitsLostPeople reports whether this is a cluster of `up --memory-only` that has lost people. It uses the
// newest view.
func (s *Service) awaitsLostPeople() bool {
	view := s.cluster.Directory()
	hasFlag := s.memoryOnly && view.Settings.RecoveryMode == "none"
	if !view.MemoryOnly && !hasFlag {
		return false
	}
	// Below level 10, an accepted loss leaves only a new generation. So does loading a backup, which may have lost
	// nobody.
	startsEmpty := !s.loadsBackups && !view.LoadsBackups()
	return view.LossAccepted || slices.ContainsFunc(view.Shards, func(shard directory.ShardInfo) bool {
		restartedEmpty := startsEmpty && shard.Generation > 1
		return shard.Loss != nil || restartedEmpty
	})
}

// checkErasesUnknown returns nil if c may erase id, under which it sees nobody. A lost person's domain is
// unknown, so that takes a grant for all domains. Nobody is hidden from such a grant, and other callers get the
// same answer for a hidden person as for an unknown one.
func (s *Service) checkErasesUnknown(req *api.WriteRequest, c *access.Caller, id cloakroom.Pseudonym,
	found *store.Subject) error {
	notFound := s.store.NotFoundError(id)
	switch {
	case !s.awaitsLostPeople():
		return notFound
	case c.CoversAllDomains() && !req.HasIfMatch && found.Record.IsZero():
		return nil
	case errors.Is(notFound, store.ErrMayBeLost):
		return notFound
	case !c.CoversAllDomains():
		return errUnknownDomain
	}
	return errUnknownVersion
}

// scheduleUnknown places the flags of a pseudonym without a record. They refuse every write, as they do for a
// person who was lost during the delay.
func (s *Service) scheduleUnknown(ctx context.Context, id cloakroom.Pseudonym, change directory.SetFlags) error {
	if err := s.flags.Commit(ctx, change); err != nil {
		return err
	}
	p, err := s.flags.ByID(ctx, id)
	if err != nil || p.Record.IsZero() {
		return flags.Unconfirmed(err)
	}
	return s.flags.Apply(ctx, &p, change) // a sign-in was faster, so caches may have the name
}

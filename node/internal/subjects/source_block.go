package subjects

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/actions"
	"cloakroom/internal/tombstone"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/flags"
	"cloakroom/node/internal/subjects/internal/store"
)

var (
	errSourcesGone = cloakroom.Because(cloakroom.ErrConflict,
		"the person was erased earlier without a block, and their sources are no longer known: name each one to 'cloakroom sources block'")
	errBlockLifted = cloakroom.Because(cloakroom.ErrConflict,
		"the person was erased earlier, a source was unblocked since, and their sources are no longer known: name it to 'cloakroom sources block'")
	errSourceInUse   = cloakroom.Because(cloakroom.ErrConflict, "the source leads to a person: use 'cloakroom erase --block-source'")
	errKeepsChanging = cloakroom.Because(cloakroom.ErrUnavailable, "the person changed during every attempt to erase them")
)

// BlockSource forbids or allows creating a person for a source. Lifting a block needs the action rights, so
// that a sync job cannot lift the block that stops it.
func (r Rights) BlockSource(ctx context.Context, req *api.Request, source *api.Source, blocked bool) error {
	call, action := "block-source", actions.Erase
	if !blocked {
		call, action = "unblock-source", actions.Rights
	}
	entry, _, err := r.s.authorizePerson(req, call, action, source)
	if err != nil {
		return r.s.access.Refuse(entry, err)
	}
	if err := r.s.gate.Intent(ctx, &entry); err != nil {
		return err
	}
	handle := r.s.store.HandleOf(source)
	list := []directory.Flag{r.s.flags.BlockOf(handle)}
	if !blocked {
		return r.s.gate.Finish(&entry, r.s.flags.Commit(ctx, directory.SetFlags{Lift: list}))
	}
	t, err := r.s.store.Follow(ctx, store.Linearizable, handle)
	if t.Known {
		err = errSourceInUse
		entry.Subjects = []cloakroom.Pseudonym{t.ID}
		defer clear(entry.Subjects)
	}
	if err == nil {
		err = r.s.flags.Commit(ctx, directory.SetFlags{Place: list})
	}
	return r.s.gate.Finish(&entry, err)
}

// checkStillBlocked returns an error unless an earlier erasure has blocked the person's sources, and they still are.
// rows are its rows in the ledger. A block from below cluster level 3 names no person, so it is matched by its time.
func (s *Service) checkStillBlocked(done *erased, rows []directory.Erasure) error {
	const sameErasure = 600 // seconds
	blocked := tombstone.BlockedSources(done.Version)
	if tombstone.KindOf(done.Version) == tombstone.Unknown {
		return errUnknownSources
	}
	if blocked == nil {
		return errSourcesGone
	}
	for f := range s.cluster.Directory().Flags.All() {
		own := slices.ContainsFunc(rows, func(row directory.Erasure) bool { return directory.ID(row.Subject) == f.First })
		if f.Kind == directory.SourceBlock && (own || f.First == directory.ID{} && max(f.Since, done.Expiry)-min(f.Since, done.Expiry) < sameErasure) {
			*blocked--
		}
	}
	if *blocked > 0 {
		return errBlockLifted
	}
	return nil
}

// ownBlocks returns a block for each source of a person, which names the person.
func (s *Service) ownBlocks(ctx context.Context, p *flags.Person) ([]directory.Flag, error) {
	blocks, err := s.flags.BlocksOf(ctx, &p.Subject)
	for i := range blocks {
		blocks[i].First = directory.ID(p.Token)
	}
	return blocks, err
}

// eraseAndBlock blocks a person's sources and then erases the person. The blocks come first, because the
// sources cannot be found afterwards. The erasure expects the version whose sources were blocked, so it
// cannot miss a concurrent tie.
func (s *Service) eraseAndBlock(ctx context.Context, e *erasure) (done erased, err error) {
	switch {
	case e.person.Record.IsZero() && !s.awaitsLostPeople():
		return done, store.ErrMayBeLost
	case e.person.Record.IsZero(), e.person.Record.Erased:
		return s.eraseOnce(ctx, e)
	case e.req.HasIfMatch && e.req.IfMatch != s.store.VersionIn(e.person.Domain, e.person.Record.Version):
		return done, cloakroom.ErrVersion
	}
	blocks, err := s.ownBlocks(ctx, &e.person)
	if err != nil {
		return done, err
	}
	if e.blocks == nil || !slices.EqualFunc(blocks, e.blocks, func(a, b directory.Flag) bool { return a.Token == b.Token }) {
		if err := s.flags.Commit(ctx, directory.SetFlags{Place: blocks}); err != nil {
			return done, err
		}
		e.blocks = blocks
	}
	done, err = s.eraseOnce(ctx, e)
	if errors.Is(err, cloakroom.ErrVersion) {
		err = errKeepsChanging
	}
	return done, err
}

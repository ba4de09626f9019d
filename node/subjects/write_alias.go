package subjects

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
)

// draftAlias adapts the put of item i if its id is an alias. The records stay in the target's domain. The put
// must not recreate a target that has gone, because the alias has then gone too.
func (w *write) draftAlias(i int) {
	if main, alias := w.targets[i]; alias {
		c := &w.drafts[i].command
		c.Domain = main.record.Domain
		c.Flags |= command.ReplaceOnly
	}
}

// followAliases finds the targets of the puts whose id the shard reported as an alias. It refuses a put that
// names another domain than the alias's, just as the shard does for an ordinary subject.
func (s *Service) followAliases(ctx context.Context, w *write) error {
	for i := range w.items {
		if !errors.Is(w.results[i].Err, errStateChanged) {
			continue
		}
		f, err := s.find(ctx, w.rules, nil, w.items[i].ID)
		if err != nil {
			return err
		}
		w.noteTarget(i, f)
		if _, alias := w.targets[i]; alias && f.domain != w.drafts[i].command.Domain {
			w.results[i].Err = cloakroom.ErrConflict
			if !w.batch {
				return cloakroom.ErrConflict
			}
		}
	}
	return nil
}

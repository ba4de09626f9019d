package subjects

import (
	"context"
	"errors"

	"cloakroom"
	"cloakroom/cluster/command"
)

// draftAlias turns the put of item i onto an alias into one onto the subject,
// in whose domain its records stay. It must not make the subject anew: by then
// the pseudonym would be nobody's alias.
func (w *write) draftAlias(i int) {
	if main, alias := w.mains[i]; alias {
		c := &w.drafts[i].command
		c.Domain = main.record.Domain
		c.Flags |= command.ReplaceOnly
	}
}

// followAliases finds the subjects of the puts whose shard said that their id
// is an alias. A put that names another domain than the alias's is refused, as
// one is that names another than the subject's.
func (s *Service) followAliases(ctx context.Context, w *write) error {
	for i := range w.items {
		if !errors.Is(w.results[i].Err, errElsewhere) {
			continue
		}
		f, err := s.find(ctx, w.rules, nil, w.items[i].ID)
		if err != nil {
			return err
		}
		w.behind(i, f)
		if _, alias := w.mains[i]; alias && f.domain != w.drafts[i].command.Domain {
			w.results[i].Err = cloakroom.ErrConflict
			if !w.batch {
				return cloakroom.ErrConflict
			}
		}
	}
	return nil
}

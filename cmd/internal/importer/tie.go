package importer

import (
	"context"
	"errors"
	"fmt"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/rows"
)

// ErrUntied means that all people are stored, but not all have their source.
var ErrUntied = errors.New("some sources were not tied")

// tieLater queues a stored person's source for [Importer.tie], if the item has one.
func (b *batch) tieLater(entry *item) {
	if entry.subject != "" {
		b.ties = append(b.ties, *entry)
	}
}

// tie ties the sources of a batch to their stored people. The map does not record ties, so every run
// repeats them. A repeated tie changes nothing.
func (imp *Importer) tie(ctx context.Context, items []item) error {
	items = imp.tieTogether(ctx, items)
	return inParallel(len(items), func(i int) error {
		it := &items[i]
		_, err := imp.cfg.Server.TieSource(ctx, it.id, client.Source{Issuer: imp.cfg.Issuer, Subject: it.subject})
		var p *client.Problem
		reason := ""
		switch {
		case err == nil:
			imp.tied.Add(1)
			return nil
		case errors.Is(err, cloakroom.ErrConflict):
			reason = "it belongs to another person, or this person has another source of that issuer"
			if imp.cfg.Journal != nil || imp.cfg.Key == "" {
				reason += "; the row is stored as a separate person"
			}
		case errors.Is(err, cloakroom.ErrBlocked):
			reason = "it was blocked when its person was erased: erase this row's new pseudonym too"
		case errors.Is(err, cloakroom.ErrErased), errors.As(err, &p) && p.Name() == "not-found":
			reason = "the person is erased or unknown"
		case errors.Is(err, cloakroom.ErrMalformed), errors.Is(err, cloakroom.ErrSchema), errors.Is(err, cloakroom.ErrTooLarge):
			reason = printable(reasonOf(err))
		default:
			return fmt.Errorf("line %d: %w", it.line, err)
		}
		imp.untied.Add(1)
		imp.reportFault(imp.cfg.Reject, rows.Fault{Line: it.line, Reason: "the source is not tied: " + reason})
		if imp.cfg.Strict {
			return ErrStrict
		}
		return nil
	})
}

// tieTogether ties sources with one batch call, and returns the items that were not tied. After an
// error, it returns all items, and the single calls then report the cause.
func (imp *Importer) tieTogether(ctx context.Context, items []item) (rest []item) {
	if len(items) == 0 {
		return nil
	}
	people := make([]client.Candidate, len(items))
	for i, it := range items {
		people[i] = client.Candidate{ID: it.id, Subject: it.subject}
	}
	tied, err := imp.cfg.Server.TieSources(ctx, imp.cfg.Issuer, people)
	if err != nil {
		return items
	}
	for i, it := range items {
		if !tied[i] {
			rest = append(rest, it)
		}
	}
	imp.tied.Add(int64(len(items) - len(rest)))
	return rest
}

// Package exporter writes the people of a map, or of a list of pseudonyms, as
// CSV or NDJSON. It resolves them page by page like any other caller, and holds
// one page at a time.
package exporter

import (
	"context"
	"fmt"
	"io"

	"cloakroom"
	"cloakroom/client"
)

// Config says what to export.
type Config struct {
	Resolve func(context.Context, []cloakroom.Pseudonym, client.Query) (*client.Resolved, error)
	Query   client.Query
	JSON    []string // the fields of type json
	NDJSON  bool     // instead of CSV
}

// Summary is what an export did, in people.
type Summary struct {
	Exported int `json:"exported"`
	Missing  int `json:"missing"` // erased, expired, unknown, or outside the grant
}

// Run writes the people of the list to out, in the order of the list. It stops
// at the first page that the cluster cannot answer in full.
func Run(ctx context.Context, cfg Config, list *List, out io.Writer) (Summary, error) {
	var summary Summary
	format := newFormat(&cfg, list.keyColumn)
	for text := format.header(); ; text = text[:0] {
		ids, keys, err := list.page(cloakroom.MaxResolveIDs)
		if err != nil {
			return summary, err
		}
		got, err := cfg.Resolve(ctx, ids, cfg.Query)
		if err != nil {
			return summary, err
		}
		if n := len(got.Unavailable); n > 0 {
			return summary, fmt.Errorf("resolve %d people: %w", n, cloakroom.ErrUnavailable)
		}
		for i, id := range ids {
			if fields, found := got.Subjects[id]; found {
				text = format.appendPerson(text, keys[i], id, fields)
				summary.Exported++
			} else {
				summary.Missing++
			}
		}
		if _, err := out.Write(text); err != nil || len(ids) < cloakroom.MaxResolveIDs {
			return summary, err
		}
	}
}

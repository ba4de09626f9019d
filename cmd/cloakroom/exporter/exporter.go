// Package exporter writes the people of an import's map, or of a list of pseudonyms, as CSV or NDJSON.
//
// Open the input with [OpenList], and pass it to [Run]. Run resolves the people page by page like any
// other caller, and holds one page in memory. A [List] is not safe for concurrent use.
package exporter

import (
	"context"
	"fmt"
	"io"
	"time"

	"cloakroom"
	"cloakroom/client"
)

// ResolveFunc resolves the first n of the ids, at least one if there is any. With an error, n is the size of
// the request that failed.
type ResolveFunc func(context.Context, []cloakroom.Pseudonym, client.Query) (got *client.Resolved, n int, err error)

// Config says what to export.
type Config struct {
	Resolve ResolveFunc
	Query   client.Query
	JSON    []string // the fields of type json
	NDJSON  bool     // instead of CSV

	MaxWait time.Duration       // the longest pause for a budget
	Waiting func(time.Duration) // is called before each such pause
}

// Summary counts the people of an export.
type Summary struct {
	Exported int `json:"exported"`
	Missing  int `json:"missing"` // erased, expired, unknown, or outside the grant
}

// Run writes the people of the list to out, in the order of the list. It stops
// at the first page that the cluster cannot answer in full.
func Run(ctx context.Context, cfg Config, list *List, out io.Writer) (Summary, error) {
	var summary Summary
	format := newFormat(&cfg, list.keyColumn)
	paced := pacer{cfg: &cfg, size: cloakroom.MaxResolveIDs}
	for text := format.header(); ; text = text[:0] {
		people, err := list.Peek(cloakroom.MaxResolveIDs)
		if err != nil {
			return summary, err
		}
		ids, contexts := make([]cloakroom.Pseudonym, len(people)), map[cloakroom.Pseudonym]string{}
		for i, p := range people {
			ids[i] = p.ID
			if p.Context != "" {
				contexts[p.ID] = p.Context
			}
		}
		cfg.Query.SealContext = func(id cloakroom.Pseudonym) string { return contexts[id] }
		got, done, err := paced.resolve(ctx, ids)
		if err != nil {
			return summary, err
		}
		if n := len(got.Unavailable); n > 0 {
			return summary, fmt.Errorf("resolve %d people: %w", n, cloakroom.ErrUnavailable)
		}
		before := summary
		for _, p := range people[:done] {
			if fields, found := got.Subjects[p.ID]; found {
				text = format.appendPerson(text, p.Key, p.ID, fields)
				summary.Exported++
			} else {
				summary.Missing++
			}
		}
		if _, err := out.Write(text); err != nil {
			return before, err
		}
		list.ahead = list.ahead[done:]
		if list.ended && len(list.ahead) == 0 {
			return summary, nil
		}
	}
}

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

// Config says what to export.
type Config struct {
	Resolve func(context.Context, []cloakroom.Pseudonym, client.Query) (*client.Resolved, error)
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
	ids, keys, err := list.page(cloakroom.MaxResolveIDs)
	last := len(ids) < cloakroom.MaxResolveIDs
	for text := format.header(); err == nil; text = text[:0] {
		var got *client.Resolved
		var done int
		got, done, err = paced.resolve(ctx, ids)
		if err != nil {
			return summary, err
		}
		if n := len(got.Unavailable); n > 0 {
			return summary, fmt.Errorf("resolve %d people: %w", n, cloakroom.ErrUnavailable)
		}
		before := summary
		for i, id := range ids[:done] {
			if fields, found := got.Subjects[id]; found {
				text = format.appendPerson(text, keys[i], id, fields)
				summary.Exported++
			} else {
				summary.Missing++
			}
		}
		if _, err := out.Write(text); err != nil {
			return before, err
		} else if last && done == len(ids) {
			return summary, nil
		}
		if ids, keys = ids[done:], keys[done:]; len(ids) == 0 {
			ids, keys, err = list.page(cloakroom.MaxResolveIDs)
			last = len(ids) < cloakroom.MaxResolveIDs
		}
	}
	return summary, err
}

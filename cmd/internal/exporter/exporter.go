// Package exporter writes the people of an import's map, or of a list of pseudonyms, as CSV or NDJSON.
//
// Open the input with [OpenList], and pass it to [Run]. Run resolves the people page by page like any
// other caller, and holds one page in memory. A [List] is not safe for concurrent use.
package exporter

import (
	"context"
	"fmt"
	"io"
	"strings"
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
	// SkipWithheld leaves out the fields that the grant or the purpose withholds. Otherwise they fail the export.
	SkipWithheld bool
	// LeftJoin keeps every row and column of the list, and adds the fields. Do not call [List.Peek] before [Run] then.
	LeftJoin bool

	MaxWait time.Duration       // the longest pause for a budget
	Waiting func(time.Duration) // is called before each such pause
}

// Summary counts the people of an export.
type Summary struct {
	Exported int `json:"exported"`
	Missing  int `json:"missing"` // erased, expired, unknown, or outside the grant
}

func withheldError(fields []string) error {
	return fmt.Errorf("your grant or purpose withholds %s: name only other fields with --field, or use another token or --purpose",
		strings.Join(fields, ", "))
}

// Run writes the people of the list to out, in the order of the list. It stops
// at the first page that the cluster cannot answer in full.
func Run(ctx context.Context, cfg Config, list *List, out io.Writer) (Summary, error) {
	var summary Summary
	format := newFormat(&cfg, list.keyColumn)
	if cfg.LeftJoin {
		format = newJoinFormat(&cfg, list.names)
	}
	list.allowBlank, list.keepCells = true, cfg.LeftJoin
	paced := pacer{cfg: &cfg, size: cloakroom.MaxResolveIDs}
	var text []byte
	for first := true; ; first = false {
		people, err := list.Peek(cloakroom.MaxResolveIDs)
		if err != nil {
			return summary, err
		}
		ids, contexts := make([]cloakroom.Pseudonym, 0, len(people)), map[cloakroom.Pseudonym]string{}
		var rowOf []int // for each of ids, and then the end of the page
		for i, p := range people {
			if p.ID != (cloakroom.Pseudonym{}) {
				ids, rowOf = append(ids, p.ID), append(rowOf, i)
			}
			if p.Context != "" {
				contexts[p.ID] = p.Context
			}
		}
		rowOf = append(rowOf, len(people))
		cfg.Query.SealContext = func(id cloakroom.Pseudonym) string { return contexts[id] }
		got, resolved, err := paced.resolve(ctx, ids)
		if err != nil {
			return summary, err
		}
		if n := len(got.Unavailable); n > 0 {
			return summary, fmt.Errorf("resolve %d people: %w", n, cloakroom.ErrUnavailable)
		}
		if len(got.Withheld) > 0 && !(first && cfg.SkipWithheld) { // only the first page can still change the header
			return summary, withheldError(got.Withheld)
		}
		text = text[:0]
		if first {
			format.leaveOut(got.Withheld)
			text = format.header()
		}
		before, done := summary, rowOf[resolved]
		for _, p := range people[:done] {
			fields, found := got.Subjects[p.ID]
			if cfg.LeftJoin {
				text = format.appendRow(text, p.cells, fields)
			} else if found {
				text = format.appendPerson(text, p.Key, p.ID, fields)
			}
			if found {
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

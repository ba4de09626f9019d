package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/charset"
)

// searchPage is the largest number of hits that one request asks for. A budget allows or refuses a
// page as a whole.
const searchPage = 200

func (a *app) search() *cobra.Command {
	s := client.Search{Level: cloakroom.Linearizable}
	var all bool
	c := &cobra.Command{
		Use:   "search FIELD (--equals TEXT | --contains TEXT)",
		Short: "Find people by a value",
		Long: `Search prints the pseudonyms of the people whose FIELD matches, one per line.
With --field it prints a table with their values. It sees every acknowledged write.

  cloakroom search display_name --contains muller --field display_name,email
  cloakroom search email --equals -

With - as TEXT it reads the query from standard input. A query on the command line
stays in the shell's history, and every user of this machine can see it.

The field needs search or unique in the schema. If the cluster could not look at
everybody, the command prints the hits that it has and exits with 3.`,
		Args: wantArgs(1, "want the name of one field, and the query in quotes after --equals or --contains"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			s.Field = args[0]
			switch {
			case c.Flags().Changed("equals") == c.Flags().Changed("contains"):
				return usagef("give either --equals or --contains")
			case all && c.Flags().Changed("limit"):
				return usagef("give --limit or --all, not both")
			case s.Limit < 1:
				return usagef("--limit: want 1 or more, or --all")
			case all:
				s.Limit = math.MaxInt
			}
			query := &s.Contains
			if c.Flags().Changed("equals") {
				query = &s.Equals
			}
			if *query, err = a.readQuery(*query); err != nil {
				return err
			}
			return a.runSearch(c.Context(), s)
		},
	}
	flags := c.Flags()
	flags.StringVar(&s.Equals, "equals", "", "the whole value, in any case; - for standard input")
	flags.StringVar(&s.Contains, "contains", "", "words that must all occur, ignoring case and accents; - for standard input")
	flags.IntVar(&s.Limit, "limit", 20, "stop after this many hits")
	flags.BoolVar(&all, "all", false, "print every hit; each counts against your budget")
	flags.StringSliceVar(&s.Fields, "field", nil, "field to print with each hit; may be given several times")
	flags.StringVar(&s.Domain, "domain", "", "pseudonymisation domain")
	flags.StringVar(&s.Purpose, "purpose", "", "what the search is for")
	return a.jsonFlag(c)
}

// readQuery returns the text of a flag, or for "-" the line on standard input.
func (a *app) readQuery(query string) (string, error) {
	if query == "-" {
		text, err := a.input("-", "query")
		if err != nil {
			return "", err
		}
		query = strings.TrimRight(string(charset.Decode(text)), "\r\n")
		if strings.Contains(query, "\n") {
			return "", usagef("standard input has several lines: want one query")
		}
	}
	switch {
	case strings.TrimSpace(query) == "":
		return "", usagef("the query is empty")
	case !utf8.ValidString(query):
		return "", usagef("the query is not UTF-8")
	}
	return query, nil
}

func (a *app) runSearch(ctx context.Context, s client.Search) error {
	server, err := a.client()
	if err != nil {
		return err
	}
	defer server.Close()
	hits, err := collectHits(ctx, server, s)
	switch {
	case err != nil && len(hits.IDs) == 0:
		return err
	case err != nil:
		err = &partialError{Err: fmt.Errorf("the list of hits ends early: %w", err)}
	case !hits.Complete:
		err = client.ErrIncomplete
	case len(hits.IDs) == 0:
		fmt.Fprintln(a.err, "Nobody matches.")
	case hits.Cursor != "" && !a.json:
		fmt.Fprintln(a.err, "More people may match: raise --limit, or use --all.")
	}
	return errors.Join(a.printHits(hits, s.Fields), err)
}

// collectHits fetches pages until it has s.Limit hits. With an error it returns the hits so far.
func collectHits(ctx context.Context, server *client.Client, s client.Search) (*client.Hits, error) {
	all := &client.Hits{Subjects: map[cloakroom.Pseudonym]client.Fields{}}
	for limit, size := s.Limit, searchPage; ; s.Cursor = all.Cursor {
		s.Limit = min(limit-len(all.IDs), size)
		page, err := server.Search(ctx, s)
		if errors.Is(err, cloakroom.ErrTooLarge) && s.Limit > 1 { // the values do not fit the node's buffers
			size = s.Limit / 2
			continue
		} else if err != nil {
			all.Complete = false
			return all, err
		}
		all.IDs, all.Cursor, all.Complete = append(all.IDs, page.IDs...), page.Cursor, page.Complete
		maps.Copy(all.Subjects, page.Subjects)
		if all.Cursor == "" || len(all.IDs) >= limit {
			return all, nil
		}
	}
}

func (a *app) printHits(hits *client.Hits, fields []string) error {
	values := &client.Resolved{Subjects: hits.Subjects}
	switch {
	case a.json:
		document := map[string]any{"ids": texts(hits.IDs), "complete": hits.Complete, "more": hits.Cursor != ""}
		if len(fields) > 0 {
			document["subjects"] = resolvedJSON(values)["subjects"]
		}
		return printJSON(a.out, document)
	case len(hits.IDs) == 0:
		return nil
	case len(fields) > 0:
		return table(a.out, resolvedTable(hits.IDs, values, fields))
	}
	_, err := fmt.Fprintln(a.out, strings.Join(texts(hits.IDs), "\n"))
	return err
}

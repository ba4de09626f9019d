package datacmd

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
	"cloakroom/internal/charset"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// The largest number of hits that one request asks for.
const (
	searchPage = 200
	sortedPage = 1000 // the most that a node allows, because it reads everybody who matches for each page
)

func searchCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	s := client.Search{Level: cloakroom.Linearizable}
	var all bool
	var keys KeyFlags
	c := &cobra.Command{
		Use:   "search FIELD [--equals TEXT | --contains TEXT]",
		Short: "Find people by a value",
		Long: `Search prints the pseudonyms of the people whose FIELD matches, one per line.
With --field it prints a table with their values. It sees every acknowledged write.

  cloakroom search display_name --contains muller --field display_name,email
  cloakroom search first_name,last_name --contains "Voss, Edda"
  cloakroom search email --equals -
  cloakroom search display_name --order ascending --locale sv --field display_name

With --order and without a query, it lists everybody who has a value in FIELD.

A search leaves out people who await erasure, or who are restricted or have objected
for its purpose. With --include-hidden, --equals finds them too, in all domains of your
grant, and prints each one's state on standard error. That needs the action rights.

With - as TEXT it reads the query from standard input. A query on the command line
stays in the shell's history, and every user of this machine can see it.

The field needs search or unique in the schema. If the cluster could not search all
people, the command prints the hits that it has and exits with 3.`,
		Args: cli.WantArgs(1, "want the name of one field, and the query in quotes after --equals or --contains"),
		RunE: func(c *cobra.Command, args []string) (err error) {
			s.Field = args[0]
			if strings.Contains(s.Field, ",") {
				s.Field, s.In = "", strings.Split(s.Field, ",")
			}
			equals, contains := c.Flags().Changed("equals"), c.Flags().Changed("contains")
			switch {
			case s.IncludeHidden && (!equals || s.Order != "" || s.Fields != nil):
				return cli.Usagef("--include-hidden needs --equals, and takes neither --field nor --order: 'cloakroom report' shows the values")
			case equals && contains, !equals && !contains && s.Order == "":
				return cli.Usagef("give either --equals or --contains, or --order to list everybody")
			case s.Order != "" && s.Order != client.Ascending && s.Order != client.Descending:
				return cli.Usagef("--order: want ascending or descending")
			case s.Order == "" && (s.OrderBy != nil || s.Locale != ""):
				return cli.Usagef("--order-by and --locale need --order")
			case all && c.Flags().Changed("limit"):
				return cli.Usagef("give --limit or --all, not both")
			case s.Limit < 1:
				return cli.Usagef("--limit: want 1 or more, or --all")
			case all:
				s.Limit = math.MaxInt
			}
			if equals {
				s.Equals, err = readQuery(env, s.Equals)
			} else if contains {
				s.Contains, err = readQuery(env, s.Contains)
			}
			if err != nil {
				return err
			}
			if err := keys.Load(env); err != nil {
				return err
			}
			return dialer.WithAPI(func(server *client.Client) error { return runSearch(c.Context(), env, server, s) }, keys.Configure)
		},
	}
	keys.Add(c, Opens)
	flags := c.Flags()
	flags.StringVar(&s.Equals, "equals", "", "the whole value, in any case; - for standard input")
	flags.StringVar(&s.Contains, "contains", "", "words that must all occur, ignoring case, accents and punctuation; - for standard input")
	flags.StringVar((*string)(&s.Order), "order", "", "sort the hits: ascending or descending")
	flags.StringSliceVar(&s.OrderBy, "order-by", nil, "up to 4 fields to sort by, in place of FIELD")
	flags.StringVar(&s.Locale, "locale", "", "the language whose alphabet to sort by, such as sv or de-u-co-phonebk")
	flags.BoolVar(&s.IncludeHidden, "include-hidden", false, "also find people who have objected, are restricted or await erasure")
	flags.IntVar(&s.Limit, "limit", 20, "stop after this many hits")
	flags.BoolVar(&all, "all", false, "print every hit; each counts against your budget")
	flags.StringSliceVar(&s.Fields, "field", nil, "field to print with each hit; may be given several times")
	flags.StringVar(&s.Domain, "domain", "", "pseudonymisation domain")
	flags.StringVar(&s.Purpose, "purpose", "", "what the search is for")
	return env.JSONFlag(c)
}

// readQuery returns the text of a flag, or for "-" the line on standard input.
func readQuery(env *cli.Env, query string) (string, error) {
	if query == "-" {
		text, err := env.ReadFile("-", "query")
		if err != nil {
			return "", err
		}
		query = strings.TrimRight(string(charset.Decode(text)), "\r\n")
		if strings.Contains(query, "\n") {
			return "", cli.Usagef("standard input has several lines: want one query")
		}
	}
	switch {
	case strings.TrimSpace(query) == "":
		return "", cli.Usagef("the query is empty")
	case !utf8.ValidString(query):
		return "", cli.Usagef("the query is not UTF-8")
	}
	return query, nil
}

func runSearch(ctx context.Context, env *cli.Env, server *client.Client, s client.Search) error {
	hits, err := collectHits(ctx, server, s)
	warnOfWithheld(env.Err, hits.Withheld)
	for i := 0; i < len(hits.States) && !env.JSON; i++ {
		fmt.Fprintf(env.Err, "The state of %s is: %s\n", hits.IDs[i], cli.Printable(hits.States[i]))
	}
	switch {
	case err != nil && len(hits.IDs) == 0:
		return err
	case err != nil:
		err = &cli.PartialError{Err: fmt.Errorf("the list of hits ends early: %w", err)}
	case !hits.Complete:
		err = client.ErrIncomplete
	case len(hits.IDs) == 0 && s.IncludeHidden:
		fmt.Fprintln(env.Err, "Nobody matches. The person may be erased, or stored with another value.")
	case len(hits.IDs) == 0:
		fmt.Fprintln(env.Err, "Nobody matches. A search leaves out people of other domains, people who await erasure, and people who are\n"+
			"restricted or have objected for its purpose, or for any purpose if it names none. To answer a person's request,\n"+
			"add --include-hidden, which needs the action rights.")
	case hits.Cursor != "" && !env.JSON:
		fmt.Fprintln(env.Err, "More people may match: raise --limit, or use --all.")
	}
	return errors.Join(printHits(env, hits, s), err, checkPage(env, hits.IDs, hits.Subjects))
}

// collectHits fetches pages until it has s.Limit hits. With an error it returns the hits so far.
func collectHits(ctx context.Context, server *client.Client, s client.Search) (*client.Hits, error) {
	all := &client.Hits{Subjects: map[cloakroom.Pseudonym]client.Fields{}}
	size := searchPage
	if s.Order != "" {
		size = sortedPage
	}
	for limit := s.Limit; ; s.Cursor = all.Cursor {
		s.Limit = min(limit-len(all.IDs), size)
		page, err := server.Search(ctx, s)
		if errors.Is(err, cloakroom.ErrTooLarge) && s.Limit > 1 { // the values do not fit the node's buffers
			size = s.Limit / 2
			continue
		} else if errors.Is(err, client.ErrTooManySlow) && s.Limit > 1 {
			size = min(s.Limit-1, cloakroom.MaxSlowValues)
			continue
		} else if err != nil {
			all.Complete = false
			return all, err
		}
		all.IDs, all.Cursor, all.Complete = append(all.IDs, page.IDs...), page.Cursor, page.Complete
		all.States, all.Withheld = append(all.States, page.States...), append(all.Withheld, page.Withheld...)
		maps.Copy(all.Subjects, page.Subjects)
		if all.Cursor == "" || len(all.IDs) >= limit {
			return all, nil
		}
	}
}

func printHits(env *cli.Env, hits *client.Hits, s client.Search) error {
	fields, values := s.Fields, &client.Resolved{Subjects: hits.Subjects}
	switch {
	case env.JSON:
		document := map[string]any{"ids": IDStrings(hits.IDs), "complete": hits.Complete, "more": hits.Cursor != ""}
		if s.IncludeHidden {
			document["states"] = append([]string{}, hits.States...)
		}
		if len(fields) > 0 {
			document["subjects"] = resolvedJSON(values)["subjects"]
		}
		return cli.PrintJSON(env.Out, document)
	case len(hits.IDs) == 0:
		return nil
	case len(fields) > 0:
		return cli.PrintTable(env.Out, resolvedTable(hits.IDs, values, fields))
	}
	_, err := fmt.Fprintln(env.Out, strings.Join(IDStrings(hits.IDs), "\n"))
	return err
}

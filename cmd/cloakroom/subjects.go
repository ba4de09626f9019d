package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/charset"
	"cloakroom/internal/duration"
)

func (a *app) deposit() *cobra.Command {
	var s client.Subject
	var from sourceFlags
	var id string
	var each map[string]string
	c := &cobra.Command{
		Use:   "deposit [FILE]",
		Short: "Deposit one subject and print its pseudonym",
		Long: `Deposit reads the fields of one subject from FILE or standard input, as a JSON
object, and prints the pseudonym:

  echo '{"display_name":"Ada Lovelace"}' | cloakroom deposit

With --id the subject is created or replaced under that pseudonym. With --issuer
it is created or replaced under the name that this identity provider has for it,
read from --subject-file. --subject takes the name directly, but every user of this
machine can then see it. A person has a different pseudonym in each --domain.

With --json the answer has an index, which get and resolve take as --after to see
this deposit on whichever node they ask.`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && strings.ContainsAny(args[0], "={") {
				return fmt.Errorf("values on the command line can be seen by every user of this machine: give them as JSON on standard input")
			}
			return cobra.MaximumNArgs(1)(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if id != "" {
				parsed, err := cloakroom.ParsePseudonym([]byte(id))
				if err != nil {
					return usagef("--id: %w", err)
				}
				s.ID = parsed
			}
			var err error
			if s.FieldTTL, err = fieldTTLs(each); err != nil {
				return err
			}
			source, err := a.readSource(&from, id != "")
			if err != nil {
				return err
			}
			return a.runDeposit(c, args, source, s)
		},
	}
	from.add(c)
	c.Flags().StringVar(&id, "id", "", "pseudonym to create or replace; without it the server generates one")
	c.Flags().StringVar(&s.Domain, "domain", "", "pseudonymisation domain")
	c.Flags().DurationVar(&s.TTL, "ttl", 0, "how long the values are kept, as in 90d or 1y")
	c.Flags().StringToStringVar(&each, "field-ttl", nil, "how long single fields are kept, as in email=24h,phone=48h")
	return a.jsonFlag(c)
}

// fieldTTLs reads the durations of --field-ttl.
func fieldTTLs(texts map[string]string) (map[string]time.Duration, error) {
	ttls := make(map[string]time.Duration, len(texts))
	for field, text := range texts {
		ttl, err := duration.Parse(text)
		if err != nil {
			return nil, usagef("--field-ttl: the time of %q is not a duration such as 24h or 30d", field)
		}
		ttls[field] = ttl
	}
	return ttls, nil
}

func (a *app) runDeposit(c *cobra.Command, args []string, source *client.Source, s client.Subject) error {
	path := ""
	if len(args) > 0 {
		path = args[0]
	}
	text, err := a.input(path, "fields")
	if err != nil {
		return err
	}
	if text = charset.Decode(text); !utf8.Valid(text) {
		return usagef("the fields are not UTF-8")
	}
	if json.Unmarshal(text, &s.Fields) != nil || len(s.Fields) == 0 {
		return usagef("the fields are not a JSON object such as {\"display_name\":\"…\"}")
	}
	server, err := a.client()
	if err != nil {
		return err
	}
	defer server.Close()
	write := server.Deposit
	switch {
	case source != nil:
		write = func(ctx context.Context, s client.Subject) (client.Deposited, error) {
			return server.Upsert(ctx, *source, s)
		}
	case s.ID != (cloakroom.Pseudonym{}):
		write = server.Put
	}
	surviveBrokenPipes()
	done, err := write(c.Context(), s)
	if err != nil {
		return err
	}
	if a.json {
		err = printJSON(a.out, map[string]any{"id": done.ID.String(), "version": done.Version, "created": done.Created, "index": done.Index})
	} else {
		_, err = fmt.Fprintln(a.out, done.ID)
	}
	if err != nil {
		return fmt.Errorf("the person is stored as %s, but that could not be printed: %w", done.ID, err)
	}
	return nil
}

// queryFlags adds the flags of a read to c.
func queryFlags(c *cobra.Command, q *client.Query) {
	c.Flags().StringSliceVar(&q.Fields, "field", nil, "field to read; may be given several times")
	c.Flags().StringVar(&q.Purpose, "purpose", "", "what the values are for")
	c.Flags().StringVar(&q.After, "after", "", "index of a deposit that must be seen, as deposit --json prints it")
	c.Flags().BoolFunc("linearizable", "confirm with a majority that nothing newer exists", func(string) error {
		q.Level = cloakroom.Linearizable
		return nil
	})
}

func (a *app) resolve() *cobra.Command {
	var q client.Query
	c := &cobra.Command{
		Use:   "resolve --field FIELD [ID…]",
		Short: "Turn pseudonyms into values",
		Long: `Resolve prints the values of the named fields for each pseudonym, given as
arguments or one per line on standard input. It checks unknown ids with a majority
of replicas and prints their number on standard error.`,
		RunE: func(c *cobra.Command, args []string) error { return a.runResolve(c, args, q) },
	}
	queryFlags(c, &q)
	c.Flags().StringVar(&q.Form, "form", "", "\"masked\" for masked values")
	return a.jsonFlag(c)
}

func (a *app) runResolve(c *cobra.Command, args []string, q client.Query) error {
	if len(q.Fields) == 0 {
		return usagef("name the fields to read, as in --field display_name")
	}
	ids, err := a.ids(args)
	if err != nil {
		return err
	}
	server, err := a.client()
	if err != nil {
		return err
	}
	defer server.Close()
	got, err := server.Resolve(c.Context(), ids, q)
	if err != nil {
		return err
	}
	confirmMissing(c.Context(), server, got, q)
	if a.json {
		err = printJSON(a.out, resolvedJSON(got))
	} else {
		err = table(a.out, resolvedTable(ids, got, q.Fields))
		if n := len(got.Missing); n > 0 {
			fmt.Fprintf(a.err, "%d of %d ids are not known. They may be erased, expired or restricted.\n", n, len(ids))
		}
	}
	if err == nil && len(got.Unavailable) > 0 {
		return fmt.Errorf("%d of %d ids: %w", len(got.Unavailable), len(ids), cloakroom.ErrUnavailable)
	}
	return err
}

// confirmMissing resolves the missing ids again with linearizable consistency, because the node may not
// have seen a recent deposit through another node. If that fails, the ids become unavailable.
func confirmMissing(ctx context.Context, server *client.Client, got *client.Resolved, q client.Query) {
	if len(got.Missing) == 0 || q.Level == cloakroom.Linearizable {
		return
	}
	q.Level = cloakroom.Linearizable
	again, err := server.Resolve(ctx, got.Missing, q)
	if err != nil {
		got.Missing, got.Unavailable = nil, append(got.Unavailable, got.Missing...)
		return
	}
	maps.Copy(got.Subjects, again.Subjects)
	got.Missing, got.Unavailable = again.Missing, append(got.Unavailable, again.Unavailable...)
}

func resolvedJSON(got *client.Resolved) map[string]any {
	subjects := make(map[string]client.Fields, len(got.Subjects))
	for id, fields := range got.Subjects {
		subjects[id.String()] = fields
	}
	return map[string]any{"subjects": subjects, "missing": texts(got.Missing), "unavailable": texts(got.Unavailable)}
}

func texts(ids []cloakroom.Pseudonym) []string {
	list := make([]string, len(ids))
	for i, id := range ids {
		list[i] = id.String()
	}
	return list
}

// resolvedTable returns the subjects as table rows, in the order of ids.
func resolvedTable(ids []cloakroom.Pseudonym, got *client.Resolved, fields []string) [][]string {
	rows := [][]string{append([]string{"id"}, fields...)}
	for _, id := range ids {
		values, ok := got.Subjects[id]
		if !ok {
			continue
		}
		row := []string{id.String()}
		for _, field := range fields {
			row = append(row, values[field].Text())
		}
		rows = append(rows, row)
	}
	return rows
}

func (a *app) get() *cobra.Command {
	var q client.Query
	c := &cobra.Command{
		Use:   "get ID",
		Short: "Print one subject",
		Args:  wantArgs(1, "want one pseudonym, as deposit printed it"),
		RunE: func(c *cobra.Command, args []string) error {
			ids, err := a.ids(args)
			if err != nil {
				return err
			}
			if len(ids) != 1 {
				return usagef("want one id")
			}
			server, err := a.client()
			if err != nil {
				return err
			}
			defer server.Close()
			found, err := server.Get(c.Context(), ids[0], q)
			if errors.Is(err, cloakroom.ErrNotFound) && q.Level != cloakroom.Linearizable {
				q.Level = cloakroom.Linearizable // it may have been deposited just now through another node
				found, err = server.Get(c.Context(), ids[0], q)
			}
			if err != nil {
				return err
			}
			return a.printFound(found)
		},
	}
	queryFlags(c, &q)
	return a.jsonFlag(c)
}

func (a *app) printFound(found client.Found) error {
	if a.json {
		return printJSON(a.out, map[string]any{"id": found.ID.String(), "version": found.Version, "fields": found.Fields})
	}
	rows := [][]string{{"id", found.ID.String()}, {"version", found.Version}}
	for name, value := range found.Fields {
		rows = append(rows, []string{name, value.Text()})
	}
	slices.SortFunc(rows[2:], func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	return table(a.out, rows)
}

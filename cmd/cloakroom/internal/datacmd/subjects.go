// Package datacmd has the commands for an application's data: deposit, resolve, get, search, import,
// export, reveal, events and sealed. They call the API port.
package datacmd

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/internal/charset"
	"cloakroom/internal/dates"
	"cloakroom/internal/idtext"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// Commands returns the commands that write, read, find and watch subjects.
func Commands(env *cli.Env, dialer *connect.Dialer) []*cobra.Command {
	return append(dialer.ActorFlag(
		dialer.PurposeFlag(depositCommand(env, dialer)), resolveCommand(env, dialer), getCommand(env, dialer), searchCommand(env, dialer),
		dialer.PurposeFlag(importCommand(env, dialer)), exportCommand(env, dialer), revealCommand(env, dialer),
	), eventsCommand(env, dialer), sealedCommand(env, dialer))
}

func depositCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var s client.Subject
	var from SourceFlags
	var keys KeyFlags
	var id string
	var keep bool
	var each map[string]string
	c := &cobra.Command{
		Use:   "deposit [FILE]",
		Short: "Deposit one subject and print its pseudonym",
		Long: `Deposit reads the fields of one subject from FILE or standard input, as a JSON
object, and prints the pseudonym:

  echo '{"display_name":"Ada Lovelace"}' | cloakroom deposit

With --id the subject is created or replaced under that pseudonym. With --issuer it is
created or replaced under that identity provider's identifier for the person, which is
read from --subject-file. --subject takes the identifier directly, but every user of
this machine can then see it. A person has a different pseudonym in each --domain.

All domains share a person's values. Replacing deletes the fields that you leave out, in
all domains, if your grant and --purpose cover them. Without --purpose, the grant alone
decides. To give a known person a pseudonym in a further domain, use --issuer with
--keep-existing, which replaces no value.

A sealed field needs --public-key FIELD=FILE for each reader, and with --issuer also
a --context, which readers must give too.

With --json the answer contains an index. Pass it to get or resolve as --after, so that
they see this deposit on any node.`,
		Args: func(c *cobra.Command, args []string) error {
			if len(args) > 0 && strings.ContainsAny(args[0], "={") {
				return fmt.Errorf("values on the command line can be seen by every user of this machine: give them as JSON on standard input")
			}
			return cobra.MaximumNArgs(1)(c, args)
		},
		RunE: func(c *cobra.Command, args []string) error {
			if id != "" {
				parsed, err := idtext.ParseTyped([]byte(id))
				if err != nil {
					return cli.Usagef("--id: %w", err)
				}
				s.ID = parsed
			}
			var err error
			if s.FieldTTL, err = fieldTTLs(each); err != nil {
				return err
			}
			source, err := ReadSource(env, &from, id != "")
			if err != nil {
				return err
			}
			if keep && source == nil {
				return cli.Usagef("--keep-existing needs --issuer")
			}
			if err := keys.Load(env); err != nil {
				return err
			}
			s.SealContext = keys.context
			return runDeposit(c.Context(), env, dialer, args, source, keep, s, &keys)
		},
	}
	from.Add(c)
	keys.Add(c, Seals|OnePerson)
	c.Flags().StringVar(&id, "id", "", "pseudonym to create or replace; without it the server generates one")
	c.Flags().BoolVar(&keep, "keep-existing", false, "with --issuer: a known person keeps every value, as at a login")
	c.Flags().StringVar(&s.Domain, "domain", "", "pseudonymisation domain")
	c.Flags().DurationVar(&s.TTL, "ttl", 0, "how long the values are kept, as in 90d or 1y")
	c.Flags().StringToStringVar(&each, "field-ttl", nil, "how long single fields are kept, as in email=24h,phone=48h")
	return env.JSONFlag(c)
}

// fieldTTLs reads the durations of --field-ttl.
func fieldTTLs(texts map[string]string) (map[string]time.Duration, error) {
	ttls := make(map[string]time.Duration, len(texts))
	for field, text := range texts {
		ttl, err := dates.ParseDuration(text)
		if err != nil {
			return nil, cli.Usagef("--field-ttl: the time of %q is not a duration such as 24h or 30d", field)
		}
		ttls[field] = ttl
	}
	return ttls, nil
}

func runDeposit(ctx context.Context, env *cli.Env, dialer *connect.Dialer, args []string, source *client.Source, keep bool, s client.Subject, keys *KeyFlags) error {
	path := ""
	if len(args) > 0 {
		path = args[0]
	}
	text, err := env.ReadFile(path, "fields")
	if err != nil {
		return err
	}
	if text = charset.Decode(text); !utf8.Valid(text) {
		return cli.Usagef("the fields are not UTF-8")
	}
	if json.Unmarshal(text, &s.Fields) != nil || len(s.Fields) == 0 {
		return cli.Usagef("the fields are not a JSON object such as {\"display_name\":\"…\"}")
	}
	server, err := dialer.API(keys.Configure)
	if err != nil {
		return err
	}
	defer server.Close()
	schema, err := readableSchema(ctx, server)
	if err != nil {
		return err
	}
	err = keys.checkReaders(schema, func(field string) bool {
		v, has := s.Fields[field]
		return has && (v.IsText() || v.Text() != "null")
	})
	if err != nil {
		return err
	}
	write := server.Deposit
	switch {
	case source != nil:
		write = func(ctx context.Context, s client.Subject) (client.Deposited, error) {
			if keep {
				return server.FindOrCreate(ctx, *source, s)
			}
			return server.Upsert(ctx, *source, s)
		}
	case s.ID != (cloakroom.Pseudonym{}):
		write = server.Put
	}
	cli.SurviveBrokenPipes()
	done, err := write(ctx, s)
	if errors.Is(err, client.ErrNoContext) {
		return cli.Usagef("with --issuer, a sealed field needs --context: a text that names the person and that readers know")
	} else if err != nil {
		return withErasureHint(err)
	}
	if env.JSON {
		err = cli.PrintJSON(env.Out, map[string]any{"id": done.ID.String(), "version": done.Version, "created": done.Created, "index": done.Index})
	} else {
		_, err = fmt.Fprintln(env.Out, done.ID)
	}
	if err != nil {
		return fmt.Errorf("the person is stored as %s, but that could not be printed: %w", done.ID, err)
	}
	return nil
}

// withErasureHint adds the date and the way back to the error of a login whose person awaits erasure.
func withErasureHint(err error) error {
	refusal, ok := errors.AsType[*client.Problem](err)
	if !ok || refusal.EraseAt.IsZero() {
		return err
	}
	id := "ID"
	if refusal.ID != (cloakroom.Pseudonym{}) {
		id = refusal.ID.String()
	}
	return cli.WithHint(err, fmt.Sprintf("Nothing was stored, because this login's person will be erased after %s. If they want to stay, run `cloakroom erase --cancel %s`.",
		refusal.EraseAt.UTC().Format(time.RFC3339), id))
}

// queryFlags adds the flags of a read to c.
func queryFlags(c *cobra.Command, q *client.Query) {
	c.Flags().StringSliceVar(&q.Fields, "field", nil, "field to read; may be given several times")
	c.Flags().StringVar(&q.Purpose, "purpose", "", "what the values are for")
	c.Flags().StringVar(&q.After, "after", "", "index of a deposit that must be seen, as deposit --json prints it")
}

func resolveCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var keys KeyFlags
	q := client.Query{SealContext: keys.Context}
	c := &cobra.Command{
		Use:   "resolve --field FIELD [ID…]",
		Short: "Turn pseudonyms into values",
		Long: `Resolve prints the values of the named fields for each pseudonym, given as arguments or
one per line on standard input. It prints the number of unknown ids on standard error.`,
		RunE: func(c *cobra.Command, args []string) error {
			return runResolve(c.Context(), env, dialer, args, q, &keys)
		},
	}
	queryFlags(c, &q)
	c.Flags().BoolFunc("linearizable", "confirm with a majority that nothing newer exists", func(string) error {
		q.Level = cloakroom.Linearizable
		return nil
	})
	keys.Add(c, Opens|OnePerson)
	c.Flags().StringVar(&q.Form, "form", "", "\"masked\" for masked values")
	return env.JSONFlag(c)
}

func runResolve(ctx context.Context, env *cli.Env, dialer *connect.Dialer, args []string, q client.Query, keys *KeyFlags) error {
	if len(q.Fields) == 0 {
		return cli.Usagef("name the fields to read, as in --field display_name")
	}
	ids, err := ReadIDs(env, args)
	if err != nil {
		return err
	}
	if keys.context != "" && len(distinct(ids)) > 1 {
		return cli.Usagef("--context is for one person: for several, use export with --context-column")
	}
	if err := keys.Load(env); err != nil {
		return err
	}
	nodes, err := dialer.APIForEachNode(keys.Configure)
	if err != nil {
		return err
	}
	defer closeAll(nodes)
	reader := newResolver(nodes, nil, q.Fields)
	got, err := reader.resolveAll(ctx, distinct(ids), q, env.Err)
	if err != nil {
		return err
	}
	warnOfWithheld(env.Err, got.Withheld)
	if env.JSON {
		err = cli.PrintJSON(env.Out, resolvedJSON(got))
	} else {
		err = cli.PrintTable(env.Out, resolvedTable(ids, got, q.Fields))
		if n := len(got.Missing); n > 0 {
			fmt.Fprintf(env.Err, "%d of %d ids are not known. They may be erased, expired or restricted. %s.\n", n, len(ids), objectionHint(q.Purpose))
		}
	}
	if err == nil && len(got.Unavailable) > 0 {
		return fmt.Errorf("%d of %d ids: %w", len(got.Unavailable), len(ids), cloakroom.ErrUnavailable)
	}
	return errors.Join(err, checkPage(env, distinct(ids), got.Subjects))
}

// objectionHint says how an objection can hide a person from a read with this purpose.
func objectionHint(purpose string) string {
	if purpose == "" {
		return "An objection to any purpose also hides a person, unless you give --purpose"
	}
	return "Somebody who has objected to this purpose is hidden too"
}

// warnOfWithheld names withheld fields, each once.
func warnOfWithheld(w io.Writer, fields []string) {
	if names := strings.Join(slices.Compact(slices.Sorted(slices.Values(fields))), ", "); names != "" {
		fmt.Fprintf(w, "warning: your grant or purpose withholds %s. These fields look empty, but may have values.\n", cli.Printable(strings.Replace(names, "*,", "among others", 1)))
	}
}

// distinct returns ids without repetitions.
func distinct(ids []cloakroom.Pseudonym) (kept []cloakroom.Pseudonym) {
	seen := map[cloakroom.Pseudonym]bool{}
	for _, id := range ids {
		if !seen[id] {
			seen[id], kept = true, append(kept, id)
		}
	}
	return kept
}

func resolvedJSON(got *client.Resolved) map[string]any {
	subjects := make(map[string]client.Fields, len(got.Subjects))
	for id, fields := range got.Subjects {
		subjects[id.String()] = fields
	}
	return map[string]any{"subjects": subjects, "missing": IDStrings(got.Missing), "unavailable": IDStrings(got.Unavailable)}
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

func getCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var keys KeyFlags
	q := client.Query{SealContext: keys.Context}
	var linearizable bool
	c := &cobra.Command{
		Use:   "get ID",
		Short: "Print one subject",
		Args:  cli.WantArgs(1, "want one pseudonym, as deposit printed it"),
		RunE: func(c *cobra.Command, args []string) error {
			ids, err := ReadIDs(env, args)
			if err != nil {
				return err
			}
			if len(ids) != 1 {
				return cli.Usagef("want one id")
			}
			if err := keys.Load(env); err != nil {
				return err
			}
			server, err := dialer.API(keys.Configure)
			if err != nil {
				return err
			}
			defer server.Close()
			q.AllowStale = !linearizable
			found, err := server.Get(c.Context(), ids[0], q)
			if errors.Is(err, cloakroom.ErrNotFound) {
				return fmt.Errorf("%w\n%s", err, objectionHint(q.Purpose))
			}
			if err != nil {
				return err
			}
			warnOfWithheld(env.Err, found.Withheld)
			return errors.Join(printFound(env, found), CheckOpened(env, found.ID, found.Fields))
		},
	}
	keys.Add(c, Opens|OnePerson)
	queryFlags(c, &q)
	c.Flags().BoolVar(&linearizable, "linearizable", true, "confirm with a majority that nothing newer exists; =false also works during an election")
	return env.JSONFlag(c)
}

func printFound(env *cli.Env, found client.Found) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, map[string]any{"id": found.ID.String(), "version": found.Version, "fields": found.Fields})
	}
	rows := [][]string{{"id", found.ID.String()}, {"version", found.Version}}
	for name, value := range found.Fields {
		rows = append(rows, []string{name, value.Text()})
	}
	slices.SortFunc(rows[2:], func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	return cli.PrintTable(env.Out, rows)
}

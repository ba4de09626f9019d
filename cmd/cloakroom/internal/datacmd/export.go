package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/internal/exporter"
	"cloakroom/internal/charset"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/signin"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// exportFlags are the flags of export.
type exportFlags struct {
	out, format string
	bom         bool
	leftJoin    bool
	maxWait     time.Duration
	query       client.Query
	keys        KeyFlags
}

func exportCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var f exportFlags
	c := &cobra.Command{
		Use:   "export MAP|LIST|-",
		Short: "Export the values of the people in an import's map or a list of pseudonyms",
		Long: `Export resolves people and writes their values as CSV or NDJSON. Its input is the map of
keys and pseudonyms that import wrote, a list with one pseudonym on each line, a table
with a column pseudonym or id, or the people that 'audit query' lists:

  cloakroom export map.csv --field display_name --field email --out people.csv

Each row has your key from the map, the pseudonym and the fields. People who are
erased, restricted or unknown are left out and counted. You need the action resolve,
and the audit log records every request.

Without --purpose, an objection to any purpose leaves a person out. Such an export is
still written, but the exit code is 1 if anybody is missing from it.

With --left-join, the output has every row and column of the input, and then the
fields. They are empty for the people who would be left out. A column of the input
that has a field's name gets key_ in front.

A field that your grant or purpose withholds fails the export if --field names it, and
is otherwise left out.

In CSV, an apostrophe keeps a spreadsheet from taking a value, or a part of it, for a
formula. Import removes it again. Programs get unchanged values from NDJSON.

Sealed fields need --private-key FIELD=FILE. A value that cannot be opened is written
as {"error":…}, and the exit code is 1. For slow fields, give --addr several nodes.`,
		Args: cli.WantArgs(1, "want a map or a list of pseudonyms, - for standard input"),
		RunE: func(c *cobra.Command, args []string) error { return runExport(c.Context(), env, dialer, args[0], &f) },
	}
	f.keys.Add(c, Opens|Table)
	flags := c.Flags()
	flags.StringSliceVar(&f.query.Fields, "field", nil, "field to export; may be given several times; all fields if not given")
	flags.StringVar(&f.query.Purpose, "purpose", "", "what the values are for")
	flags.StringVar(&f.query.Form, "form", "", "\"masked\" for masked values")
	flags.StringVar(&f.out, "out", "", "new file, created with mode 0600; standard output if not given")
	flags.StringVar(&f.format, "format", "", "csv or ndjson; taken from the name of --out if not given")
	flags.BoolVar(&f.leftJoin, "left-join", false, "keep every row and column of the input, and add the fields")
	flags.BoolVar(&f.bom, "bom", false, "begin CSV with the byte order mark that Excel needs; a file *.csv always has it")
	flags.DurationVar(&f.maxWait, "max-wait", 5*time.Minute, "the longest single wait for room in the budget; the export fails if it would have to wait longer")
	return env.JSONFlag(c)
}

func (f *exportFlags) check() error {
	if f.out == "-" {
		f.out = ""
	}
	switch extension := strings.ToLower(filepath.Ext(f.out)); extension {
	case ".ndjson", ".jsonl", ".json":
		f.format = cmp.Or(f.format, "ndjson")
	case ".xlsx", ".xls", ".tsv", ".gz":
		f.format = cmp.Or(f.format, extension)
	}
	switch f.format = cmp.Or(f.format, "csv"); {
	case f.format != "csv" && f.format != "ndjson":
		return cli.Usagef("export writes csv or ndjson: check --format and the name of --out")
	case f.bom && f.format != "csv":
		return cli.Usagef("--bom is only for CSV")
	}
	f.bom = f.bom || f.format == "csv" && needsMark(f.out)
	return nil
}

// needsMark reports whether a file for people begins with a byte order mark. Without one, Excel does not read it as UTF-8.
func needsMark(path string) bool { return strings.EqualFold(filepath.Ext(path), ".csv") }

func runExport(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string, f *exportFlags) error {
	if err := f.check(); err != nil {
		return err
	}
	if err := f.keys.Load(env); err != nil {
		return err
	}
	list, closeList, err := openList(env, path, f.keys.contextColumn)
	if err != nil {
		return err
	}
	defer closeList()
	nodes, err := dialer.APIForEachNode(f.keys.Configure)
	if err != nil {
		return err
	}
	defer closeAll(nodes)
	schema, err := readableSchema(ctx, nodes[0])
	if err != nil {
		return err
	}
	cfg, err := f.config(schema)
	if err != nil {
		return err
	}
	notes := env.Err
	if env.JSON && f.out == "" {
		notes = io.Discard // standard error must stay JSON
	}
	closed := unopened{out: notes}
	f.noteCiphertext(&closed, schema, cfg.Query.Fields)
	empty := map[string]bool{}
	for _, name := range f.query.Fields {
		empty[name] = true
	}
	summary := exportSummary{signs: formSigns{mask: f.query.Form == "masked", plain: f.query.Form == "plain"}}
	cfg.Resolve = watchExport(newResolver(nodes, schema, cfg.Query.Fields), list, &closed, empty, &summary)
	cfg.MaxWait = f.maxWait
	cfg.Waiting = func(pause time.Duration) {
		if !env.JSON {
			fmt.Fprintf(env.Err, "The budget is used up: waiting %v.\n", pause)
		}
	}
	stream, err := writeExport(env, f.out, func(out io.Writer) (err error) {
		recorder := newMaskRecorder(out, &summary.signs, notes)
		defer recorder.record()
		out = recorder
		if f.format == "ndjson" {
			out = cli.Escape(out)
		}
		if f.bom {
			_, err = io.WriteString(out, charset.Mark)
		}
		if err == nil {
			summary.Summary, err = exporter.Run(ctx, cfg, list, out)
		}
		return err
	})
	summary.Ciphertext, summary.Unopened = closed.noted, closed.failed
	if err == nil && len(summary.Withheld) > 0 {
		fmt.Fprintf(notes, "Left out, because your grant or purpose withholds them: %s.\n", cli.Printable(strings.Join(summary.Withheld, ", ")))
	}
	summary.Masked = summary.signs.masked()
	if summary.Masked {
		fmt.Fprintln(notes, "warning: the export has masked values. Importing it can lose the true ones.")
	}
	if err == nil && summary.Exported > 0 && len(empty) > 0 {
		fmt.Fprintf(notes, "warning: empty for everybody: %s.\n", strings.Join(slices.Sorted(maps.Keys(empty)), ", "))
	}
	for _, warning := range list.Warnings() {
		fmt.Fprintln(notes, "warning:", warning)
	}
	switch {
	case err != nil && stream && (summary.Exported > 0 || f.leftJoin && summary.Missing > 0):
		return &cli.PartialError{Err: fmt.Errorf("the export is incomplete: it covers only the first %d people of the list: %w", summary.Exported+summary.Missing, err)}
	case err != nil:
		return err
	case env.JSON && stream:
		err = cli.PrintJSON(env.Err, summary)
	case env.JSON:
		err = cli.PrintJSON(env.Out, summary)
	default:
		fmt.Fprintf(env.Err, "%d exported, %d missing (erased, expired, objected, restricted or unknown)\n", summary.Exported, summary.Missing)
	}
	return errors.Join(err, closed.err(), f.checkLeftOut(summary.Missing))
}

// noteCiphertext names the sealed fields that are exported without a key.
func (f *exportFlags) noteCiphertext(closed *unopened, schema []client.SchemaField, fields []string) {
	for _, field := range schema {
		_, opened := f.keys.fields[field.Name]
		if field.Type == string(fieldtype.Sealed) && !opened && f.query.Form != "masked" && slices.Contains(fields, field.Name) {
			closed.noteCiphertext(field.Name)
		}
	}
}

// checkLeftOut fails if an export without a purpose has left people out. Any objection hides a person from such an export, and
// a node does not tell those people from the erased ones.
func (f *exportFlags) checkLeftOut(missing int) error {
	if missing == 0 || f.query.Purpose != "" {
		return nil
	}
	return fmt.Errorf("the export is written, but lacks %d of the people, who may only have objected to another purpose: give --purpose", missing)
}

// exportSummary is what export --json prints.
type exportSummary struct {
	exporter.Summary
	Ciphertext []string `json:"ciphertext,omitempty"` // sealed fields without a key
	Unopened   int      `json:"unopened,omitempty"`   // values for which the keys have failed
	Withheld   []string `json:"withheld,omitempty"`
	Masked     bool     `json:"masked,omitempty"`
	signs      formSigns
}

// openList opens the people to export: a list of pseudonyms, or the map that an import wrote. contextColumn may be "".
func openList(env *cli.Env, path, contextColumn string) (_ *exporter.List, closeList func() error, _ error) {
	in, err := env.Open(path, "pseudonyms")
	if err != nil {
		return nil, nil, err
	}
	list, err := exporter.OpenList(in)
	if err == nil && contextColumn != "" {
		err = list.UseContext(contextColumn)
	}
	if err != nil {
		in.Close()
		return nil, nil, fmt.Errorf("read pseudonyms: %w", err)
	}
	return list, in.Close, nil
}

// watchExport returns the exporter's Resolve. It reports sealed values that cannot be opened. If a field is slow, it
// also reads the whole list into memory to report progress. It removes from empty each field for which it sees a value.
func watchExport(r *resolver, list *exporter.List, closed *unopened, empty map[string]bool, s *exportSummary) exporter.ResolveFunc {
	eta, done := newEstimate(closed.out, "people"), 0
	return func(ctx context.Context, ids []cloakroom.Pseudonym, q client.Query) (*client.Resolved, int, error) {
		got, n, err := r.resolvePrefix(ctx, ids, q)
		if err != nil {
			return nil, n, err
		}
		for _, fields := range got.Subjects {
			for _, value := range fields {
				s.signs.add(value)
			}
		}
		if err := s.signs.settle(ctx, r, ids[:min(n, 1)], q); err != nil {
			return nil, n, err
		}
		got.Withheld, err = allWithheld(ctx, r, ids[:min(n, 1)], q, got.Withheld)
		if err != nil {
			return nil, n, err
		}
		s.Withheld = append(s.Withheld, got.Withheld...)
		for _, id := range ids[:n] {
			closed.check(id, got.Subjects[id])
			for name := range empty {
				if _, has := got.Subjects[id][name]; has {
					delete(empty, name)
				}
			}
		}
		if r.isSlow() {
			var rest []exporter.Person
			rest, err = list.Peek(math.MaxInt)
			eta.update(done+n, done+n, done+len(rest))
		}
		done += n
		return got, n, err
	}
}

// allWithheld completes and sorts an answer's list of withheld fields. A node cuts a long list, and ends it with "*". So this
// asks for one person's other fields until the list is whole.
func allWithheld(ctx context.Context, r *resolver, person []cloakroom.Pseudonym, q client.Query, names []string) ([]string, error) {
	isCut := func(name string) bool { return name == "*" }
	for slices.ContainsFunc(names, isCut) {
		names = slices.DeleteFunc(names, isCut)
		q.Fields = slices.DeleteFunc(slices.Clone(q.Fields), func(name string) bool { return slices.Contains(names, name) })
		got, _, err := r.resolvePrefix(ctx, person, q)
		if err != nil {
			return nil, err
		}
		names = append(names, got.Withheld...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names))), nil
}

// config builds the exporter's configuration. It checks --field against the schema, if the grant
// allows reading the schema.
func (f *exportFlags) config(schema []client.SchemaField) (exporter.Config, error) {
	cfg := exporter.Config{Query: f.query, NDJSON: f.format == "ndjson", LeftJoin: f.leftJoin, SkipWithheld: len(f.query.Fields) == 0}
	cfg.Query.Fields, cfg.Query.Level = nil, cloakroom.Linearizable // so that people imported a moment ago are included
	if schema == nil && len(f.query.Fields) == 0 {
		return cfg, cli.Usagef("this token may not read the schema: name the fields with --field")
	}
	var all []string
	for _, field := range schema {
		if all = append(all, field.Name); field.Type == string(fieldtype.JSON) {
			cfg.JSON = append(cfg.JSON, field.Name)
		}
	}
	for _, name := range f.query.Fields {
		if all != nil && !slices.Contains(all, name) {
			return cfg, cli.Usagef("--field: the schema has no field %s; it has %s", name, strings.Join(all, ", "))
		}
		if !slices.Contains(cfg.Query.Fields, name) {
			cfg.Query.Fields = append(cfg.Query.Fields, name)
		}
	}
	for _, field := range schema {
		if len(f.query.Fields) == 0 && !signin.IsField(field.Name, field.Purposes) {
			cfg.Query.Fields = append(cfg.Query.Fields, field.Name)
		}
	}
	return cfg, f.keys.checkNames(schema)
}

// writeExport calls write with a new file at path, or with standard output if path is empty. The file
// appears only once it is complete. stream reports that the output keeps partial data after an error.
func writeExport(env *cli.Env, path string, write func(io.Writer) error) (stream bool, _ error) {
	if path == "" {
		return true, write(env.Out)
	}
	file, err := env.CreateOut(path)
	if err != nil {
		return false, err
	}
	defer file.Discard()
	if err = write(cli.EscapeIfTerminal(file)); err == nil {
		err = file.Commit()
	}
	if err != nil && !file.IsStream() {
		err = fmt.Errorf("%s was not written: %w", path, err)
	}
	return file.IsStream(), err
}

package datacmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/charset"
	"cloakroom/cmd/cloakroom/exporter"
	"cloakroom/cmd/cloakroom/internal/cli"
	"cloakroom/cmd/cloakroom/internal/connect"
	"cloakroom/cmd/cloakroom/internal/exit"
	"cloakroom/cmd/cloakroom/internal/output"
	"cloakroom/cmd/cloakroom/internal/schemacmd"
)

// exportFlags are the flags of export.
type exportFlags struct {
	out, format string
	bom         bool
	maxWait     time.Duration
	query       client.Query
}

func exportCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var f exportFlags
	c := &cobra.Command{
		Use:   "export MAP|LIST|-",
		Short: "Write the people of a map or a list to a file",
		Long: `Export resolves the people of a map from import, or of a list with one pseudonym
on each line, and writes them as CSV or NDJSON:

  cloakroom export map.csv --field display_name --field email --out people.csv

Each row has your key from the map, the pseudonym and the fields. People who are
erased, restricted or unknown are left out and counted. You need the action resolve,
and the audit log records every request.

In CSV, a value that begins with =, +, - or @ gets an apostrophe in front, so that
a spreadsheet keeps it as text. Import removes it again.`,
		Args: cli.WantArgs(1, "want a map or a list of pseudonyms, - for standard input"),
		RunE: func(c *cobra.Command, args []string) error { return runExport(c.Context(), env, dialer, args[0], &f) },
	}
	flags := c.Flags()
	flags.StringSliceVar(&f.query.Fields, "field", nil, "field to export; may be given several times; all fields if not given")
	flags.StringVar(&f.query.Purpose, "purpose", "", "what the values are for")
	flags.StringVar(&f.query.Form, "form", "", "\"masked\" for masked values")
	flags.StringVar(&f.out, "out", "", "new file, created with mode 0600; standard output if not given")
	flags.StringVar(&f.format, "format", "", "csv or ndjson; taken from the name of --out if not given")
	flags.BoolVar(&f.bom, "bom", false, "begin CSV with a byte order mark, which Excel needs to recognise UTF-8")
	flags.DurationVar(&f.maxWait, "max-wait", 5*time.Minute, "the longest single pause for a budget; if it needs a longer one, the export fails")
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
		return exit.Usagef("export writes csv or ndjson: check --format and the name of --out")
	case f.bom && f.format != "csv":
		return exit.Usagef("--bom is only for CSV")
	}
	return nil
}

func runExport(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string, f *exportFlags) error {
	if err := f.check(); err != nil {
		return err
	}
	in, err := env.Open(path, "pseudonyms")
	if err != nil {
		return err
	}
	defer in.Close()
	list, err := exporter.OpenList(in)
	if err != nil {
		return fmt.Errorf("read pseudonyms: %w", err)
	}
	server, err := dialer.API()
	if err != nil {
		return err
	}
	defer server.Close()
	cfg, err := f.config(ctx, server)
	if err != nil {
		return err
	}
	cfg.MaxWait = f.maxWait
	cfg.Waiting = func(pause time.Duration) {
		if !env.JSON {
			fmt.Fprintf(env.Err, "The budget is used up: waiting %v.\n", pause)
		}
	}
	var summary exporter.Summary
	stream, err := writeExport(env, f.out, func(out io.Writer) (err error) {
		if f.bom {
			_, err = io.WriteString(out, charset.Mark)
		}
		if err == nil {
			summary, err = exporter.Run(ctx, cfg, list, out)
		}
		return err
	})
	switch {
	case err != nil && stream && summary.Exported > 0:
		return &exit.PartialError{Err: fmt.Errorf("the export is incomplete: it covers only the first %d people of the list: %w", summary.Exported+summary.Missing, err)}
	case err != nil:
		return err
	case env.JSON && stream:
		return output.JSON(env.Err, summary)
	case env.JSON:
		return output.JSON(env.Out, summary)
	}
	fmt.Fprintf(env.Err, "%d exported, %d missing (erased, expired, restricted or unknown)\n", summary.Exported, summary.Missing)
	return nil
}

// config builds the exporter's configuration. It checks --field against the schema, if the grant
// allows reading the schema.
func (f *exportFlags) config(ctx context.Context, server *client.Client) (exporter.Config, error) {
	cfg := exporter.Config{Resolve: server.Resolve, Query: f.query, NDJSON: f.format == "ndjson"}
	cfg.Query.Fields, cfg.Query.Level = nil, cloakroom.Linearizable // so that people imported a moment ago are included
	schema, err := server.Schema(ctx)
	switch denied := errors.Is(err, cloakroom.ErrDenied); {
	case denied && len(f.query.Fields) == 0:
		return cfg, exit.Usagef("this token may not read the schema: name the fields with --field")
	case err != nil && !denied:
		return cfg, err
	}
	var all []string
	for _, field := range schemacmd.LiveFields(schema) {
		if all = append(all, field.Name); field.Type == "json" {
			cfg.JSON = append(cfg.JSON, field.Name)
		}
	}
	for _, name := range f.query.Fields {
		if all != nil && !slices.Contains(all, name) {
			return cfg, exit.Usagef("--field: the schema has no field %s; it has %s", name, strings.Join(all, ", "))
		}
		if !slices.Contains(cfg.Query.Fields, name) {
			cfg.Query.Fields = append(cfg.Query.Fields, name)
		}
	}
	if cfg.Query.Fields == nil {
		cfg.Query.Fields = all
	}
	return cfg, nil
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
	if err = write(output.EscapeIfTerminal(file)); err == nil {
		err = file.Commit()
	}
	if err != nil && !file.IsStream() {
		err = fmt.Errorf("%s was not written: %w", path, err)
	}
	return file.IsStream(), err
}

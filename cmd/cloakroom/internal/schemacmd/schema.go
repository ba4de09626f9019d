// Package schemacmd has the commands that show and change the schema. They call the API port.
package schemacmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"encoding/json/jsontext"
	strict "encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/schemafile"
	"cloakroom/internal/charset"
	"cloakroom/internal/dates"
	"cloakroom/internal/fieldtype"
	"cloakroom/internal/kdf"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// Command returns `schema` with its subcommands.
func Command(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	show := &cobra.Command{
		Use:   "show",
		Short: "Show the declared fields and their rules",
		Long: `Show prints the declared fields. With --json it prints the document that
schema apply takes.`,
		Args: cobra.NoArgs,
		RunE: dialer.APIRunE(func(ctx context.Context, server *client.Client, _ []string) error {
			document, err := server.SchemaJSON(ctx)
			if err != nil {
				return err
			}
			return printSchema(env, document)
		}),
	}
	apply := &cobra.Command{
		Use:   "apply FILE",
		Short: "Replace the schema with a JSON document",
		Long: `Apply replaces the schema with the one in FILE (- for standard input). Start from the
output of schema show --json. A field that you leave out is retired; schema restore
undoes that. To add or change fields without that risk, use schema sync.

With access.strict, a second person must approve a change that adds a purpose to a
field, changes its retention, makes it more searchable, turns unique or compare on or
off, renames it or retires it. See approvals --help.`,
		Args: cli.WantArgs(1, "want the file with the schema, - for standard input"),
		RunE: func(c *cobra.Command, args []string) error { return runApply(c.Context(), env, dialer, args[0]) },
	}
	return cli.Group(&cobra.Command{Use: "schema", Short: "Show or change the declared fields"},
		env.JSONFlag(show), syncCommand(env, dialer), previewCommand(env, dialer), env.JSONFlag(apply), restoreCommand(env, dialer))
}

func runApply(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string) error {
	document, err := ReadJSON(env, path)
	if err != nil {
		return err
	}
	server, err := dialer.API()
	if err != nil {
		return err
	}
	defer server.Close()
	counting, cancel := context.WithTimeout(ctx, 10*time.Second) // a shard that is down must not hold up the change
	defer cancel()
	warnOfSealedRenames(counting, env.Err, server, document)
	preview, uncounted := server.PreviewSchema(counting, document)
	document, err = server.SetSchema(ctx, document)
	if err != nil {
		return err
	}
	printPreview(env.Err, preview)
	if uncounted != nil {
		fmt.Fprintf(env.Err, "warning: the values that this change retires or ends early were not counted: %v\n", uncounted)
	}
	return printSchema(env, document)
}

var errNoSchema = errors.New("read schema: the answer is not what the API promises: is this a Cloakroom server?")

func printSchema(env *cli.Env, document json.RawMessage) error {
	document, err := schemafile.ForFile(document)
	if err != nil {
		return errNoSchema
	}
	if env.JSON {
		return cli.PrintJSON(env.Out, document)
	}
	var schema struct {
		Epoch  uint32
		Fields []struct {
			Number                  int
			Name, Type              string
			Purposes                []string
			MaxRetention            string `json:"max_retention"`
			RetentionFrom           string `json:"retention_from"`
			Retired, Lines          bool
			Search, Compare, Region string
			Unique                  bool
			Protection              string
			KDF                     kdf.Cost
		}
	}
	if json.Unmarshal(document, &schema) != nil {
		return errNoSchema
	}
	rows := [][]string{{"number", "name", "type", "max retention", "purposes", "retention from", "search", ""}}
	for _, f := range schema.Fields {
		if f.Lines {
			f.Type += " with lines"
		}
		if f.Protection != "" {
			f.Type += fmt.Sprintf(", %s (%s)", f.Protection, f.KDF)
		}
		if f.Region != "" {
			f.Type += " of " + f.Region
		}
		search := cmp.Or(f.Search, "no")
		if f.Unique {
			search = cmp.Or(f.Search, "exact") + ", unique"
		}
		if f.Compare == "canonical" {
			search += ", " + f.Compare
		}
		retired := ""
		if f.Retired {
			retired = "retired"
		}
		rows = append(rows, []string{fmt.Sprint(f.Number), f.Name, f.Type, f.MaxRetention, strings.Join(f.Purposes, ", "), cmp.Or(f.RetentionFrom, "last_write"), search, retired})
	}
	fmt.Fprintf(env.Out, "schema epoch %d\n", schema.Epoch)
	return cli.PrintTable(env.Out, rows)
}

// ReadJSON returns a JSON schema file as UTF-8. It checks the file locally, because the server's
// errors have no line numbers.
func ReadJSON(env *cli.Env, path string) ([]byte, error) {
	text, err := env.ReadFile(path, "schema")
	if err != nil {
		return nil, err
	}
	text = charset.Decode(text)
	line := func(offset int64) int { return 1 + bytes.Count(text[:min(int(offset), len(text))], []byte("\n")) }
	var syntax *jsontext.SyntacticError
	if errors.As(strict.Unmarshal(text, new(jsontext.Value)), &syntax) {
		if _, err := schemafile.Parse(text); err == nil && !bytes.HasPrefix(bytes.TrimSpace(text), []byte("{")) {
			return nil, cli.Usagef("the schema is not valid JSON: for YAML, use `schema sync` or `schema sync --dry-run`")
		}
		return nil, cli.Usagef("the schema is not valid JSON: line %d: %w", line(syntax.ByteOffset), syntax.Err)
	}
	var schema client.Schema
	var meaning *strict.SemanticError
	switch err := strict.Unmarshal(text, &schema, strict.RejectUnknownMembers(true)); {
	case errors.As(err, &meaning) && errors.Is(err, strict.ErrUnknownName):
		return nil, fmt.Errorf("read schema: line %d: unknown member %s: spell it as `schema show --json` does", line(meaning.ByteOffset), meaning.JSONPointer)
	case meaning != nil && meaning.JSONPointer != "":
		return nil, fmt.Errorf("read schema: line %d: %s has the wrong type: compare with `schema show --json`", line(meaning.ByteOffset), meaning.JSONPointer)
	case schema.Fields == nil:
		return nil, errors.New(`the schema is not an object with the list "fields"`)
	}
	for _, f := range schema.Fields {
		if err := dates.CheckMinutes(strings.Trim(string(f.MaxRetention), `"`)); err != nil {
			return nil, cli.Usagef("read schema: max_retention of %s: %w", f.Name, err)
		}
	}
	schemafile.Warn(env.Err, schema.Fields)
	return schemafile.ForNode(text), nil
}

// warnOfSealedRenames warns of a new name for a sealed field, because its values are bound to the old name.
func warnOfSealedRenames(ctx context.Context, w io.Writer, server *client.Client, document []byte) {
	var next client.Schema
	_ = json.Unmarshal(document, &next) // ReadJSON has checked it
	if !slices.ContainsFunc(next.Fields, func(f client.SchemaField) bool { return f.Type == string(fieldtype.Sealed) }) {
		return
	}
	current, _ := server.Schema(ctx) // a token that cannot read the schema gets no warning
	for _, old := range current.Fields {
		for _, f := range next.Fields {
			if old.Type == string(fieldtype.Sealed) && f.Number == old.Number && f.Name != old.Name && !f.Retired {
				fmt.Fprintf(w, "warning: this schema renames the sealed field %s to %s, but its values open only under their label. "+
					"Unless the field has a label already, all readers and writers then need --label %[2]s=%[1]s, or that label in their client's configuration.\n", old.Name, f.Name)
			}
		}
	}
}

// LiveFields returns the fields that are not retired.
func LiveFields(schema client.Schema) []client.SchemaField {
	return slices.DeleteFunc(slices.Clone(schema.Fields), func(f client.SchemaField) bool { return f.Retired })
}

func restoreCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return env.JSONFlag(&cobra.Command{
		Use:   "restore FIELD...",
		Short: "Undo the retiring of fields",
		Long: `Restore makes retired fields live again, with their values. Values that have
expired or were erased or replaced since then stay gone.

It works for seven days, unless another field has taken the name. With access.strict,
a second person must approve it.`,
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) == 0 {
				return cli.Usagef("want the names of retired fields; `schema show` lists them")
			}
			return nil
		},
		RunE: dialer.APIRunE(func(ctx context.Context, server *client.Client, args []string) error {
			return runRestore(ctx, env, server, args)
		}),
	})
}

func runRestore(ctx context.Context, env *cli.Env, server *client.Client, names []string) error {
	schema, err := server.Schema(ctx)
	if err != nil {
		return err
	}
	next := client.Schema{Epoch: schema.Epoch, Fields: LiveFields(schema)}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		field, err := retiredField(schema, name)
		if err != nil {
			return err
		}
		field.Retired = false
		next.Fields = append(next.Fields, field)
	}
	document, err := json.Marshal(next)
	if err == nil {
		document, err = server.SetSchema(ctx, document)
	}
	if err != nil {
		return err
	}
	return printSchema(env, document)
}

// retiredField returns the newest field of that name, if it is retired.
func retiredField(schema client.Schema, name string) (client.SchemaField, error) {
	named := slices.DeleteFunc(slices.Clone(schema.Fields), func(f client.SchemaField) bool { return f.Name != name })
	live := slices.ContainsFunc(named, func(f client.SchemaField) bool { return !f.Retired })
	switch {
	case len(named) == 0:
		return client.SchemaField{}, fmt.Errorf("restore %q: the schema has no such field", name)
	case live && len(named) == 1:
		return client.SchemaField{}, fmt.Errorf("restore %s: the field is not retired", name)
	case live:
		return client.SchemaField{}, fmt.Errorf("restore %s: a live field has this name, so a retired one cannot be restored", name)
	}
	return named[len(named)-1], nil
}

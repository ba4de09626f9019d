package schemacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/schemafile"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
)

// syncAttempts bounds how often a sync starts again because somebody else changed the schema.
const syncAttempts = 20

type syncOptions struct {
	retire []string
	dryRun bool
}

// syncResult lists the changes that a sync made, or would make in a dry run.
type syncResult struct {
	Applied  bool                 `json:"applied"`
	Changes  []string             `json:"changes"`
	Unlisted []string             `json:"unlisted"`
	Preview  client.SchemaPreview `json:"preview,omitzero"`

	loose []string // see [schemafile.Plan.Loose]
}

func syncCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var options syncOptions
	c := &cobra.Command{
		Use:   "sync FILE",
		Short: "Add and change fields so that they match a YAML or JSON file",
		Long: `Sync matches the fields in FILE (- for standard input) with the schema by name,
prints the differences and applies them. A second run changes nothing. A field
that the file does not name stays, unless you give --retire NAME. A field that
was retired in the last seven days is restored if the file names it.

  fields:
    - name: email
      type: email
      purposes: [login, newsletter]
      max_retention: 2y
      unique: true

The token needs schema-read and schema-write. With access.strict, some changes need
a second person: run the same command again after the approval.`,
		Args: cli.WantArgs(1, "want the file with the schema, - for standard input"),
		RunE: func(c *cobra.Command, args []string) error {
			return runSync(c.Context(), env, dialer, args[0], options)
		},
	}
	c.Flags().StringSliceVar(&options.retire, "retire", nil, "retire this field, which the file must not name; may be given several times")
	c.Flags().BoolVar(&options.dryRun, "dry-run", false, "print the changes and apply nothing")
	return env.JSONFlag(c)
}

func runSync(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string, options syncOptions) error {
	text, err := env.ReadFile(path, "schema")
	if err != nil {
		return err
	}
	file, err := schemafile.Parse(text)
	if err != nil {
		return cli.Usagef("read schema: %w", err)
	}
	schemafile.Warn(env.Err, file.Fields())
	server, err := dialer.API()
	if err != nil {
		return err
	}
	defer server.Close()
	result, err := syncSchema(ctx, server, file, options)
	warnOfLoose(env.Err, result.loose)
	if env.JSON && err == nil {
		return cli.PrintJSON(env.Out, result)
	}
	if !env.JSON {
		printSync(env, result, options, err)
	}
	return err
}

// syncSchema merges a file into the schema of a cluster. It merges again if the schema
// changes meanwhile, so that two syncs at once lose nothing.
func syncSchema(ctx context.Context, server *client.Client, file *schemafile.File, options syncOptions) (syncResult, error) {
	for attempt := 1; ; attempt++ {
		result, err := syncOnce(ctx, server, file, options)
		if !errors.Is(err, cloakroom.ErrConflict) || attempt == syncAttempts {
			return result, locateFaults(file, err)
		}
		if err := wait.For(ctx, time.Duration(attempt)*20*time.Millisecond); err != nil {
			return result, err
		}
	}
}

func syncOnce(ctx context.Context, server *client.Client, file *schemafile.File, options syncOptions) (result syncResult, err error) {
	current, err := server.Schema(ctx)
	if err != nil {
		return result, err
	}
	plan, err := file.Merge(current, options.retire)
	if err != nil {
		return result, err
	}
	if len(plan.Changes) > 0 {
		result.Preview, err = server.PreviewSchema(ctx, plan.Document)
	}
	// Only the preview says which retired fields can still be restored.
	var restorable []uint16
	for _, f := range result.Preview.Restorable {
		if f.Reused {
			restorable = append(restorable, f.Number)
		}
	}
	if err == nil && len(restorable) > 0 {
		if plan, err = file.Merge(current, options.retire, restorable...); err == nil {
			result.Preview, err = server.PreviewSchema(ctx, plan.Document)
		}
	}
	if err == nil && len(result.Preview.Longer) == 0 { // a node of 0.12.0 does not count them
		for _, name := range plan.Longer {
			result.Preview.Longer = append(result.Preview.Longer, client.LongerPreview{Name: name, Uncounted: true})
		}
	}
	result.loose = plan.Loose
	result.Changes, result.Unlisted = append([]string{}, plan.Changes...), append([]string{}, plan.Unlisted...)
	if err != nil || options.dryRun || len(plan.Changes) == 0 {
		return result, err
	}
	_, err = server.SetSchema(ctx, plan.Document)
	result.Applied = err == nil
	return result, err
}

// locateFaults replaces the positions in the server's faults with lines of the file.
func locateFaults(file *schemafile.File, err error) error {
	p, ok := errors.AsType[*client.Problem](err)
	if !ok || len(p.Faults) == 0 {
		return err
	}
	located := *p
	located.Faults = slices.Clone(p.Faults)
	for i, f := range p.Faults {
		if name, line := file.Field(f.Item); line > 0 {
			located.Faults[i] = client.Fault{Item: -1, Field: fmt.Sprintf("line %d: %s", line, name), Reason: f.Reason}
		}
	}
	return fmt.Errorf("sync schema: %w", &located)
}

func printSync(env *cli.Env, result syncResult, options syncOptions, err error) {
	for _, change := range result.Changes {
		fmt.Fprintln(env.Out, change)
	}
	printPreview(env.Out, result.Preview)
	if len(result.Unlisted) > 0 {
		fmt.Fprintf(env.Out, "The file does not name these fields, and they stay: %s. Use --retire NAME to retire one.\n", strings.Join(result.Unlisted, ", "))
	}
	switch {
	case err != nil:
	case len(result.Changes) == 0:
		fmt.Fprintln(env.Out, "Nothing to change.")
	case options.dryRun:
		fmt.Fprintln(env.Out, "This was a dry run: nothing has changed.")
	default:
		fmt.Fprintln(env.Out, "The changes are in force.")
	}
}

func warnOfLoose(w io.Writer, fields []string) {
	for _, name := range fields {
		fmt.Fprintf(w, "warning: the unique field %q admits values that look the same: add `compare: canonical`, or `compare: none` to keep that\n", name)
	}
}

// Sync applies a file to a running cluster, and reports each change. It retires nothing.
func Sync(ctx context.Context, server *client.Client, file *schemafile.File, report io.Writer) error {
	result, err := syncSchema(ctx, server, file, syncOptions{})
	if err != nil {
		return err
	}
	for _, change := range result.Changes {
		fmt.Fprintln(report, "schema:", change)
	}
	printPreview(report, result.Preview)
	warnOfLoose(report, result.loose)
	return nil
}

package schemacmd

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

func previewCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return env.JSONFlag(&cobra.Command{
		Use:   "preview FILE",
		Short: "Count the stored values that a schema would retire or expire early",
		Long: `Preview checks the schema in FILE (- for standard input) and changes nothing. It names
each field that schema apply would retire, with the number of its values. With
access.strict, a shorter retention applies to stored values 24 hours after schema apply.
Preview counts the values that would expire early, also for a change that was applied
and is still waiting for that time. For a longer retention, it counts the values that
keep their old expiry. It also estimates the memory of a new search index, and names the
nodes that have no room for it.`,
		Args: cli.WantArgs(1, "want the file with the schema, - for standard input"),
		RunE: func(c *cobra.Command, args []string) error { return runPreview(c.Context(), env, dialer, args[0]) },
	})
}

func runPreview(ctx context.Context, env *cli.Env, dialer *connect.Dialer, path string) error {
	document, err := ReadJSON(env, path)
	if err != nil {
		return err
	}
	server, err := dialer.API()
	if err != nil {
		return err
	}
	defer server.Close()
	warnOfSealedRenames(ctx, env.Err, server, document)
	preview, err := server.PreviewSchema(ctx, document)
	switch {
	case err != nil:
		return err
	case env.JSON:
		return cli.PrintJSON(env.Out, preview)
	case len(preview.Fields) == 0 && len(preview.Retired) == 0 && len(preview.Longer) == 0:
		fmt.Fprintln(env.Out, "No stored value expires earlier. A shorter retention would reach them only with access.strict.")
	case len(preview.Retired) == 0 && !slices.ContainsFunc(preview.Fields, endsValues):
		fmt.Fprintln(env.Out, "No stored value expires earlier.")
	}
	if preview.Index.Bytes > 0 {
		fmt.Fprintf(env.Out, "The search index grows by at least %s of record memory on the node with the most replicas.\n", cli.FormatBytes(preview.Index.Bytes))
	}
	printPreview(env.Out, preview)
	return nil
}

func printPreview(w io.Writer, preview client.SchemaPreview) {
	if nodes := preview.Index.NoRoom; len(nodes) > 0 {
		fmt.Fprintf(w, "The new search index does not fit on %s: searches would be incomplete until you raise memory.limit there.\n", cli.Printable(strings.Join(nodes, ", ")))
	}
	for _, f := range preview.Retired {
		undo := "This cannot be undone: an undo needs a name that no other field takes."
		if !f.RestoreUntil.IsZero() {
			undo = fmt.Sprintf("`cloakroom schema restore %s` undoes that until %s.", f.Name, f.RestoreUntil.Format(time.RFC3339))
		}
		fmt.Fprintf(w, "%s: this schema retires the field and hides its %s. %s\n", f.Name, storedValues(f.Stored), undo)
	}
	for _, f := range preview.Restorable {
		if f.Reused {
			fmt.Fprintf(w, "%s: this schema gives the name to a new field, so the retired field and its values can no longer be restored.\n", f.Name)
		}
	}
	for _, f := range preview.Fields {
		if endsValues(f) {
			fmt.Fprintf(w, "%s: %d of %s will expire earlier, %d of them when the grace period ends at %s. Until then, you can undo the change.\n",
				f.Name, f.Shortened, storedValues(f.Stored), f.Hidden, f.From.Format(time.RFC3339))
		}
	}
	for _, f := range preview.Longer {
		printLonger(w, f)
	}
	if preview.Estimated {
		fmt.Fprintln(w, "These numbers are estimated from a sample.")
	}
}

func endsValues(f client.FieldPreview) bool { return f.Shortened > 0 }

func storedValues(n int) string {
	if n == 1 {
		return "1 stored value"
	}
	return fmt.Sprintf("%d stored values", n)
}

// printLonger says that the stored values of a field keep their expiry, and how to renew them.
func printLonger(w io.Writer, f client.LongerPreview) {
	switch {
	case f.Uncounted:
		fmt.Fprintf(w, "%s: stored values keep their expiry. They could not be counted.\n", f.Name)
	case f.Kept == 0:
		fmt.Fprintf(w, "%s: no stored value needs a renewal.\n", f.Name)
		return
	case f.Kept == 1:
		fmt.Fprintf(w, "%s: 1 stored value keeps its expiry, and ends at %s.\n", f.Name, f.First.Format(time.RFC3339))
	default:
		fmt.Fprintf(w, "%s: %d stored values keep their expiry, and the first ends at %s.\n", f.Name, f.Kept, f.First.Format(time.RFC3339))
	}
	purpose := "" // without one, the export would omit everybody who has objected to anything
	if len(f.Purposes) > 0 {
		purpose = " --purpose " + f.Purposes[0]
	}
	ttl := ""
	if f.TTL != "" {
		ttl = " --ttl " + f.TTL
	}
	fmt.Fprintf(w, "  To renew them after the change, list their pseudonyms in people.csv, and run:\n"+
		"  cloakroom export people.csv --field %s%s | cloakroom import - --id pseudonym --update --ignore-unknown%s%s\n", f.Name, purpose, purpose, ttl)
	if len(f.Purposes) > 1 {
		fmt.Fprintf(w, "  That omits those who have objected to %s. For them, repeat it with the field's other purposes: %s.\n",
			f.Purposes[0], strings.Join(f.Purposes[1:], ", "))
	}
}

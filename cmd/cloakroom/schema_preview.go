package main

import (
	"encoding/json"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
)

func schemaPreview(a *app) *cobra.Command {
	return a.jsonFlag(&cobra.Command{
		Use:   "preview FILE",
		Short: "Count the stored values that a schema would end early",
		Long: `Preview checks the schema in FILE (- for standard input) and changes nothing.
With access.strict, a shorter retention reaches stored values 24 hours after
schema apply. Preview counts them, also for a change that is already waiting.`,
		Args: wantArgs(1, "want the file with the schema, - for standard input"),
		RunE: func(c *cobra.Command, args []string) error { return runSchemaPreview(a, c, args[0]) },
	})
}

func runSchemaPreview(a *app, c *cobra.Command, path string) error {
	document, err := a.readSchema(path)
	if err != nil {
		return err
	}
	server, err := a.client()
	if err != nil {
		return err
	}
	defer server.Close()
	preview, err := server.PreviewSchema(c.Context(), document)
	switch {
	case err != nil:
		return err
	case a.json:
		if document, err = json.Marshal(preview); err != nil {
			return err
		}
		return printJSON(a.out, document)
	case len(preview.Fields) == 0:
		fmt.Fprintln(a.out, "No stored value expires earlier. A shorter retention would reach them only from level 1 on, and with access.strict.")
	}
	printPreview(a.out, preview)
	return nil
}

func printPreview(w io.Writer, preview client.SchemaPreview) {
	for _, f := range preview.Fields {
		fmt.Fprintf(w, "%s: %d of %d stored values expire earlier, %d of them at %s\n",
			f.Name, f.Shortened, f.Stored, f.Hidden, f.From.Format(time.RFC3339))
	}
	if preview.Estimated {
		fmt.Fprintln(w, "These numbers are estimated from a sample.")
	}
}

package privacycmd

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"html/template"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/datacmd"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

//go:embed report.html
var reportPage string

func reportCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var purpose string
	var page bool
	var keys datacmd.KeyFlags
	c := &cobra.Command{
		Use:   "report ID",
		Short: "Print everything that is held about one person",
		Long: `Report prints a person's values, their purposes and expiry, any restriction or
hold, and who has read them. It prints JSON, or with --html a page to print:

  cloakroom report --html ID > report.html

You need the actions rights and read. The output is personal data.`,
		Args: cli.WantArgs(1, "want one pseudonym, as deposit printed it"),
		RunE: func(c *cobra.Command, args []string) error {
			ids, err := datacmd.ReadIDs(env, args)
			switch {
			case err != nil:
				return err
			case len(ids) != 1:
				return cli.Usagef("want one id")
			case page && env.JSON:
				return cli.Usagef("give --html or --json, not both")
			}
			if err := keys.Load(env); err != nil {
				return err
			}
			return dialer.WithAPI(func(server *client.Client) error {
				report, err := server.ReportWith(c.Context(), ids[0], client.Query{Purpose: purpose, SealContext: keys.Context})
				if err != nil {
					return err
				}
				warnOfGaps(env, &report)
				if page {
					err = WriteReportPage(env.Out, &report)
				} else {
					err = cli.PrintJSON(env.Out, report)
				}
				return errors.Join(err, datacmd.CheckOpened(env, ids[0], report.Fields))
			}, keys.Configure)
		},
	}
	keys.Add(c, datacmd.Opens|datacmd.OnePerson)
	c.Flags().BoolVar(&page, "html", false, "print a page for a browser or a printer")
	c.Flags().StringVar(&purpose, "purpose", "", "purpose, if your grant needs one; it limits the report to its fields")
	return env.JSONFlag(c)
}

func warnOfGaps(env *cli.Env, report *client.Report) {
	if len(report.Withheld) > 0 {
		fmt.Fprintf(env.Err, "Left out, because your grant or purpose does not cover them: %s.\n", cli.Printable(strings.Join(report.Withheld, ", ")))
	}
	for _, gap := range report.Gaps {
		fmt.Fprintf(env.Err, "The list of readers may be incomplete: %s.\n", cli.Printable(gap))
	}
}

// WriteReportPage writes the report as an HTML page without scripts or external resources.
func WriteReportPage(w io.Writer, report *client.Report) error {
	page, err := template.New("report").Funcs(template.FuncMap{"when": minuteOf, "day": dayOf, "join": strings.Join, "value": readableValue}).Parse(reportPage)
	if err != nil {
		return err
	}
	var text strings.Builder
	if err := page.Execute(&text, report); err != nil {
		return err
	}
	_, err = io.WriteString(w, cli.EscapeHTML(text.String()))
	return err
}

// readableValue returns a text as it is, and JSON as an outline without quotes and escapes.
func readableValue(v client.Value) string {
	values := json.NewDecoder(strings.NewReader(v.Text()))
	values.UseNumber()
	var out strings.Builder
	if v.IsText() || outline(&out, values, "\n") != nil {
		return v.Text()
	}
	return strings.TrimPrefix(out.String(), "\n")
}

// outline writes the next JSON value. Each member or element gets a line that starts with margin.
func outline(out *strings.Builder, values *json.Decoder, margin string) error {
	first, err := values.Token()
	if _, nested := first.(json.Delim); !nested {
		if first != nil {
			fmt.Fprint(out, first)
		}
		return err
	}
	for values.More() {
		if first == json.Delim('[') {
			out.WriteString(margin + "- ")
		} else if name, err := values.Token(); err == nil { // the recursive call returns the same error
			fmt.Fprintf(out, "%s%s: ", margin, name)
		}
		if err := outline(out, values, margin+"  "); err != nil {
			return err
		}
	}
	_, err = values.Token()
	return err
}

func dayOf(t time.Time) string {
	if t.IsZero() {
		return minuteOf(t)
	}
	return t.UTC().Format(time.DateOnly)
}

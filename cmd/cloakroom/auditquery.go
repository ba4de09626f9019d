package main

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cloakroom"
	"cloakroom/client"
)

func (a *app) auditQuery() *cobra.Command {
	var subject, principal, fromText, toText string
	c := &cobra.Command{
		Use:   "query (--subject ID | --principal NAME --from TIME --to TIME)",
		Short: "Show who has read a person, or whom a principal has read",
		Long: `Query searches the audit logs of all nodes. You need the action audit.

--subject shows who has read a person, under any of the person's pseudonyms.

--principal lists everybody whom a principal has read. A second person must approve
this: the first attempt says how. With --json, a long answer has several documents.

A time is a day in UTC (2026-03-01), a moment (2026-03-01T09:30:00+01:00)
or a duration before now (7d). A day in --to is included.
Moments are widened to whole hours.

If a node does not answer or a log has a gap, query prints what it found, says what
is missing, and exits with 1.`,
		Args: cobra.NoArgs,
	}
	c.Flags().StringVar(&subject, "subject", "", "any `pseudonym` of the person")
	c.Flags().StringVar(&principal, "principal", "", "`name` of the principal")
	c.Flags().StringVar(&fromText, "from", "", "`time` at which the search starts")
	c.Flags().StringVar(&toText, "to", "", "`time` at which the search ends")
	c.Flags().SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(cmp.Or(map[string]string{"since": "from", "until": "to"}[name], name))
	})
	c.RunE = func(c *cobra.Command, _ []string) error {
		first, badFrom := a.timeFlag("from", fromText, -1)
		last, badTo := a.timeFlag("to", toText, -1)
		from, to := first.Time, last.Time
		if last.day {
			to = to.AddDate(0, 0, 1)
		}
		switch {
		case (subject == "") == (principal == ""):
			return usagef("want either --subject or --principal")
		case subject != "" && !isPseudonym(subject):
			return usagef("--subject: want a pseudonym, which is a UUID of version 4")
		case badFrom != nil || badTo != nil:
			return cmp.Or(badFrom, badTo)
		case principal != "" && (from.IsZero() || to.IsZero()):
			return usagef("--principal needs --from and --to")
		case !to.IsZero() && !from.Before(to):
			return usagef("--from must be before --to")
		}
		return a.withOperator(c.Context(), func(server *client.Client) error {
			if subject != "" {
				return a.showReaders(c.Context(), server, client.ReadersQuery{Subject: subject, From: from, To: to})
			}
			return a.showSeen(c.Context(), server, client.SeenQuery{Principal: principal, From: from, To: to})
		})
	}
	return a.jsonFlag(c)
}

func isPseudonym(text string) bool {
	_, err := cloakroom.ParsePseudonym([]byte(text))
	return err == nil
}

func (a *app) showReaders(ctx context.Context, server *client.Client, q client.ReadersQuery) error {
	found, err := server.AuditReaders(ctx, q)
	switch {
	case err != nil:
		return err
	case a.json:
		err = printJSON(a.out, found)
	case len(found.Reads) == 0:
		_, err = fmt.Fprintln(a.out, "No read was found.")
	default:
		rows := [][]string{{"FIRST", "PRINCIPAL", "ADDRESS", "ACTION", "PURPOSE", "FORM", "FIELDS", "HOURS OF THAT DAY"}}
		for _, r := range found.Reads {
			rows = append(rows, []string{r.First.Format(time.RFC3339), r.Principal, cmp.Or(r.Address, "-"), r.Action, cmp.Or(r.Purpose, "-"),
				r.Form, strings.Join(r.Fields, ","), strings.Trim(fmt.Sprint(r.Hours), "[]")})
		}
		err = table(a.out, rows)
	}
	return errors.Join(err, incomplete(found.Gaps))
}

func (a *app) showSeen(ctx context.Context, server *client.Client, q client.SeenQuery) error {
	var gaps []client.AuditGap
	for {
		page, err := server.AuditSeen(ctx, q)
		if err == nil {
			err = a.printSeen(&page, q.After == "")
		}
		if err != nil {
			return err
		}
		for _, gap := range page.Gaps {
			if !slices.Contains(gaps, gap) {
				gaps = append(gaps, gap)
			}
		}
		if q.After = page.Next; q.After == "" {
			return incomplete(gaps)
		}
	}
}

func (a *app) printSeen(page *client.Seen, first bool) error {
	if a.json {
		return printJSON(a.out, page)
	}
	const row = "%-36s  %-20s  %-20s  %s\n"
	w := bufio.NewWriter(a.out)
	if first {
		fmt.Fprintf(w, row, "ID", "FIRST", "LAST", "FIELDS")
	}
	for _, p := range page.People {
		fmt.Fprintf(w, row, printable(p.ID), p.First.Format(time.RFC3339), p.Last.Format(time.RFC3339), printable(strings.Join(p.Fields, ",")))
	}
	return w.Flush()
}

// incomplete returns an error that lists the gaps, or nil if there are none.
func incomplete(gaps []client.AuditGap) error {
	if len(gaps) == 0 {
		return nil
	}
	lines := []string{"the answer is incomplete:"}
	for _, gap := range gaps {
		lines = append(lines, cmp.Or(gap.Node, "cluster")+": "+gap.Detail)
	}
	return errors.New(strings.Join(lines, "\n  "))
}

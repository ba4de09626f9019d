package auditcmd

import (
	"bufio"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"cloakroom"
	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/changelist"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/internal/dates"
	"cloakroom/internal/idtext"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/node/audit"
)

const queryHelp = `Query searches the audit logs of all nodes. You need the action audit.

--subject shows who has read a person, under any of the person's pseudonyms. It also
shows changes, erasures, holds, look-ups by source and auditors' queries. Add --actor
to see only what was done for that actor.

--principal lists everybody whom a principal has read, and --actor everybody whom an
actor has read or changed. Both need --from and --to. They also need a second person's
approval, except in a single-person cluster. The first attempt says how to get it. With
--json, a long answer is printed as several JSON documents. The search takes as long as
the logs need, and Ctrl-C ends it.

The table and the JSON show up to 16 IP addresses for each person, and "..." if there
may be more. --address lists only the calls from one, and needs no further approval.

With --changes, they instead list the people whom the principal or actor has written,
erased or scheduled for erasure, as CSV that 'backup revert' reads. An action marked
with "?" began, but the log shows no outcome, so it may have taken effect. --to is
optional with --changes. These lists leave out new people.

--changes without --principal and --actor lists everybody who was written in that time,
by any principal, including new people. After a loss in memory, 'health' prints this
query for the writes that may be missing.

An actor is the person on whose behalf a service says that it calls. Cloakroom cannot
check that. --actor must match exactly. A marker in --actor is converted to its
pseudonym, because the gateway uses the reader's pseudonym as the actor. If a service
sends the marker itself as the actor, add --exact.

A time is a day in UTC (2026-03-01), a timestamp (2026-03-01T09:30:00+01:00) or a
duration before now (7d). A day in --to is included. The range is widened to whole
hours, except with --changes.

If a node does not answer or a log has a gap, query prints what it found, says what
is missing, and exits with 1.`

func queryCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	var subject, principal, actor, address, fromText, toText string
	var exact, changes bool
	c := &cobra.Command{
		Use:   "query (--subject ID | --principal NAME | --actor ACTOR | --changes) [--from TIME --to TIME]",
		Short: "Show a person's history, or whom a principal or an actor has read or changed",
		Long:  queryHelp,
		Args:  cobra.NoArgs,
	}
	c.Flags().StringVar(&subject, "subject", "", "any `pseudonym` or marker of the person")
	c.Flags().StringVar(&principal, "principal", "", "`name` of the principal")
	c.Flags().StringVar(&actor, "actor", "", "the `actor`, as the service names them")
	c.Flags().StringVar(&address, "address", "", "list only the calls from this `IP` address")
	c.Flags().BoolVar(&changes, "changes", false, "list writes and erasures instead of reads")
	c.Flags().BoolVar(&exact, "exact", false, "do not turn a marker in --actor into its pseudonym")
	c.Flags().StringVar(&fromText, "from", "", "`time` at which the search starts")
	c.Flags().StringVar(&toText, "to", "", "`time` at which the search ends")
	c.RunE = func(c *cobra.Command, _ []string) error {
		first, badFrom := env.TimeFlag("from", fromText, -1)
		last, badTo := env.TimeFlag("to", toText, -1)
		from, to := first.Time, last.Time
		if last.Day {
			to = to.AddDate(0, 0, 1)
		}
		if fromText != "" {
			from = withinYears(from)
		}
		if toText != "" {
			to = withinYears(to)
		} else if changes {
			to = time.Now().UTC().Truncate(dates.Day).AddDate(0, 0, 1) // constant for the whole day, so that a repeated command matches its approval
		}
		id, badSubject := idtext.ParseTyped([]byte(subject))
		_, badAddress := netip.ParseAddr(address)
		switch {
		case subject != "" && principal != "", subject == "" && principal == "" && actor == "" && !changes:
			return cli.Usagef("want either --subject or --principal, or --actor, or --changes")
		case subject != "" && changes:
			return cli.Usagef("--changes does not go with --subject, which always shows changes")
		case subject != "" && badSubject != nil:
			return cli.Usagef("--subject: %w", badSubject)
		case address != "" && subject != "":
			return cli.Usagef("--address does not go with --subject, which shows the address of each call")
		case c.Flags().Changed("address") && badAddress != nil:
			return cli.Usagef("--address: want one IP address, such as 203.0.113.7")
		case badFrom != nil:
			return badFrom
		case badTo != nil:
			return badTo
		case changes && from.IsZero():
			return cli.Usagef("--changes needs --from")
		case subject == "" && (from.IsZero() || to.IsZero()):
			return missingTime(c, from)
		case !to.IsZero() && !from.Before(to):
			return cli.Usagef("--from must be before --to")
		}
		if !exact {
			actor = actorToFind(env, actor)
		}
		return dialer.WithOperator(c.Context(), func(server *client.Client) error {
			if subject != "" {
				return showReaders(c.Context(), env, server, client.ReadersQuery{Subject: id.String(), Actor: actor, From: from, To: to})
			}
			return showSeen(c.Context(), env, server, client.SeenQuery{Principal: principal, Actor: actor, Address: address, From: from, To: to, Changes: changes})
		})
	}
	return env.JSONFlag(c)
}

// missingTime returns the error for a list without --from or --to. If only --to is missing, its hint is the command with definite times.
func missingTime(c *cobra.Command, from time.Time) error {
	err := cli.Usagef("--principal needs --from and --to, and so does --actor without --subject")
	if from.IsZero() || from.After(time.Now()) {
		return err
	}
	words := []string{c.CommandPath()}
	c.Flags().Visit(func(f *pflag.Flag) {
		switch value := cli.ShellQuote(f.Value.String()); {
		case f.Name == "from", f.Name == "to":
		case f.NoOptDefVal == "":
			words = append(words, "--"+f.Name, value)
		case f.NoOptDefVal == value:
			words = append(words, "--"+f.Name)
		}
	})
	span := audit.Span{From: from, To: time.Now()}.WholeHours()
	words = append(words, "--from", span.From.Format(time.RFC3339), "--to", span.To.Format(time.RFC3339))
	return cli.WithHint(err, "An approval covers a definite time. To search up to the end of this hour, run:\n  "+strings.Join(words, " "))
}

// withinYears clamps a time to the years that a node accepts. No log has entries outside them.
func withinYears(t time.Time) time.Time {
	first, last := time.Date(1900, 1, 1, 0, 0, 0, 0, time.UTC), time.Date(2999, 12, 31, 0, 0, 0, 0, time.UTC)
	switch {
	case t.Before(first):
		return first
	case t.After(last):
		return last
	}
	return t.UTC()
}

// actorToFind turns a marker into its pseudonym. A mistyped marker gets only a note, because any text can be an actor.
func actorToFind(env *cli.Env, actor string) string {
	_, err := idtext.ParseTyped([]byte(actor))
	if errors.As(err, new(idtext.MarkerError)) && len(actor) >= cloakroom.MarkerLen-2 {
		fmt.Fprintf(env.Err, "Note: the search takes --actor letter by letter: %v.\n", err)
	}
	return idtext.Actor(actor)
}

func showReaders(ctx context.Context, env *cli.Env, server *client.Client, q client.ReadersQuery) error {
	found, err := server.AuditReaders(ctx, q)
	switch {
	case err != nil:
		return err
	case env.JSON:
		err = cli.PrintJSON(env.Out, found)
	default:
		err = printHistory(env, &found)
	}
	return errors.Join(err, incomplete(found.Gaps))
}

// printHistory prints one table of the reads of a person, and one of the other calls. Both have
// a column for the actor only if some row has an actor.
func printHistory(env *cli.Env, found *client.Readers) (err error) {
	reads := [][]string{{"FIRST", "PRINCIPAL", "ACTOR*", "ADDRESS", "ACTION", "PURPOSE", "FORM", "FIELDS", "HOURS OF THAT DAY"}}
	for _, r := range found.Reads {
		reads = append(reads, []string{r.First.Format(time.RFC3339), r.Principal, cmp.Or(r.Actor, "-"), cmp.Or(r.Address, "-"), r.Action, cmp.Or(r.Purpose, "-"),
			r.Form, strings.Join(r.Fields, ","), strings.Trim(fmt.Sprint(r.Hours), "[]")})
	}
	calls := [][]string{{"TIME", "PRINCIPAL", "ACTOR*", "ADDRESS", "ACTION", "PURPOSE", "FIELDS", "OUTCOME"}}
	for _, c := range found.History {
		fields := cmp.Or(strings.Join(c.Fields, ","), "-")
		if len(c.Cleared) > 0 {
			fields += " (cleared: " + strings.Join(c.Cleared, ",") + ")"
		}
		calls = append(calls, []string{c.Time.Format(time.RFC3339), c.Principal, cmp.Or(c.Actor, "-"), cmp.Or(c.Address, "-"), c.Action, cmp.Or(c.Purpose, "-"),
			fields, c.Outcome})
	}
	actors := slices.ContainsFunc(found.Reads, func(r client.Reading) bool { return r.Actor != "" }) ||
		slices.ContainsFunc(found.History, func(c client.HistoryEntry) bool { return c.Actor != "" })
	for _, rows := range [][][]string{reads, calls} {
		for i := 0; i < len(rows) && !actors; i++ {
			rows[i] = slices.Delete(rows[i], 2, 3)
		}
	}
	if len(found.Reads) == 0 {
		_, err = fmt.Fprintln(env.Out, "No read was found.")
	} else {
		err = cli.PrintTable(env.Out, reads)
	}
	if len(found.History) > 0 {
		fmt.Fprintln(env.Out, "\nChanges and other calls:")
		err = errors.Join(err, cli.PrintTable(env.Out, calls))
	}
	if actors {
		fmt.Fprintln(env.Out, "\n* "+actorNote)
	}
	for _, gap := range found.HistoryGaps {
		fmt.Fprintf(env.Err, "Note: %s: %s\n", cli.Printable(cmp.Or(gap.Node, "cluster")), cli.Printable(gap.Detail))
	}
	return err
}

const actorNote = "The actor is the word of the service that called. Cloakroom cannot check it."

func showSeen(ctx context.Context, env *cli.Env, server *client.Client, q client.SeenQuery) error {
	var gaps []client.AuditGap
	changed := false
	for {
		page, err := awaitPage(ctx, env, server, q)
		if err == nil {
			err = printSeen(env, &page, &q)
		}
		if err != nil {
			return err
		}
		for _, gap := range page.Gaps {
			if !slices.Contains(gaps, gap) {
				gaps = append(gaps, gap)
			}
		}
		changed = changed || page.ChangesExist
		q.After = page.Next
		if q.After == "" {
			break
		}
	}
	if changed {
		warnOfChanges(env, q)
	}
	return incomplete(gaps)
}

// warnOfChanges keeps a notice about a stolen token from going to an address that the thief has stored.
func warnOfChanges(env *cli.Env, q client.SeenQuery) {
	span := audit.Span{From: q.From, To: q.To}.WholeHours()
	fmt.Fprintln(env.Err, "Changes exist: this principal has also changed people in that time, or may have.")
	fmt.Fprintln(env.Err, "A thief may have stored their own address. Before you notify anybody, run this, which needs its own approval:")
	fmt.Fprintf(env.Err, "  cloakroom audit query --principal %s --changes --from %s --to %s\n",
		cli.ShellQuote(q.Principal), span.From.Format(time.RFC3339), span.To.Format(time.RFC3339))
}

// awaitPage returns one page of a list, and shows the progress of its search on a terminal.
func awaitPage(ctx context.Context, env *cli.Env, server *client.Client, q client.SeenQuery) (client.Seen, error) {
	show := progressbar.New(env.Err, "MiB of audit log")
	defer show(0, 0)
	q.Search = rand.Text()
	for total := int64(0); ; {
		page, err := server.AuditSeen(ctx, q)
		if err != nil || page.Progress == nil {
			return page, err
		}
		if page.Progress.Total != total { // a bar's total is fixed
			show(0, 0)
			total = page.Progress.Total
		}
		show(int(page.Progress.Done>>20), int(total>>20)+1)
	}
}

// addressesOf returns a cell of the column ADDRESSES.
func addressesOf(p *client.SeenPerson) string {
	var list []string
	for _, address := range p.Addresses {
		list = append(list, cmp.Or(address, "none"))
	}
	if p.MoreAddresses || len(list) == 0 {
		list = append(list, "...")
	}
	return strings.Join(list, ",")
}

func printSeen(env *cli.Env, page *client.Seen, q *client.SeenQuery) error {
	if env.JSON {
		return cli.PrintJSON(env.Out, page)
	}
	w := bufio.NewWriter(env.Out)
	if q.Changes {
		if q.After == "" {
			fmt.Fprintln(w, changelist.Header)
		}
		for _, p := range page.People {
			fmt.Fprintln(w, changelist.Format(client.Damage{ID: p.ID, Actions: p.Actions, Fields: p.Fields, Principal: q.Principal, First: p.First, Last: p.Last}))
		}
		return w.Flush()
	}
	width := len("FIELDS")
	for _, p := range page.People {
		width = max(width, len(strings.Join(p.Fields, ",")))
	}
	row := func(id, first, last, actions, fields, addresses string) {
		fields = fmt.Sprintf("%-*s  %s", width, cmp.Or(fields, "-"), addresses)
		if q.Actor != "" {
			fields = fmt.Sprintf("%-20s  %s", actions, fields)
		}
		fmt.Fprintf(w, "%-36s  %-20s  %-20s  %s\n", cli.Printable(id), first, last, cli.Printable(fields))
	}
	if q.After == "" {
		row("ID", "FIRST", "LAST", "ACTIONS", "FIELDS", "ADDRESSES")
	}
	for _, p := range page.People {
		row(p.ID, p.First.Format(time.RFC3339), p.Last.Format(time.RFC3339), strings.Join(p.Actions, ","), strings.Join(p.Fields, ","), addressesOf(&p))
	}
	for _, actor := range page.RefusedActors {
		defer fmt.Fprintf(env.Err, "A budget has refused the actor %s, as the service names them.\n", cli.Printable(actor))
	}
	if q.Actor != "" && page.Next == "" {
		defer fmt.Fprintln(env.Err, actorNote)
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

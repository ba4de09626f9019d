package auditcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"cloakroom/client"
	"cloakroom/internal/ui/cli"
	"cloakroom/node/audit"
)

// printAuditReport prints r, and returns an error if the log cannot be trusted.
func printAuditReport(env *cli.Env, r audit.Report) error {
	if r.Entries == 0 && r.Torn > 0 {
		return errors.New("no line is an entry of an audit log: is this the right file?")
	}
	slices.SortFunc(r.Absent, func(x, y audit.Head) int { return cmp.Compare(x.Seq, y.Seq) })
	if env.JSON {
		if err := cli.PrintJSON(env.Out, reportJSON(r)); err != nil {
			return err
		}
	} else {
		printAuditReportText(env.Out, r)
	}
	return verdict(r)
}

var errChanged = errors.New("the audit log is not as it was written")

// verdict returns an error if the log cannot be trusted. That is errChanged only if no lost file or disk explains the report.
func verdict(r audit.Report) error {
	onlyEndsEarly := len(r.Faults) == 0 && len(r.Changed) == 1 && r.Changed[0].Seq > r.Last.Seq
	switch {
	case onlyEndsEarly:
		return cli.WithHint(errChanged, "A running node goes on writing, so an export can lack the newest entry. "+
			"`cloakroom audit verify` without arguments fetches all files itself.")
	case r.Edited():
		return errChanged
	case r.Has(audit.FaultMissingFile):
		return errors.New("entries are missing between files. The usual causes are a file that was left out or deleted, " +
			"and logrotate's copytruncate, which drops what is written during the copy. " +
			"Such a hole can hide a change of the entries before it")
	case r.Has(audit.FaultDeleted):
		return errors.New("recent entries are missing: they may be younger than 30 days, " +
			"and the cluster has no record that audit.keep deleted them. " +
			"Find out who has deleted their files, and let a tool such as logrotate keep them longer")
	case len(r.Missing) > 0:
		return cli.WithHint(errors.New("files are missing: they were left out, deleted or lost with a disk, "+
			"or are on a node that is down; the proven entries are as they were written"),
			"Several nodes may have had this name. "+
				"The files of a removed one belong in audit-removed/NAME/ beside another node's log.")
	case len(r.Faults) > 0 || len(r.Absent) > 0:
		return errors.New("the log has a gap from a lost disk or a removed node, " +
			"so entries that the node has reported are gone or not proven; the proven entries are as they were written")
	}
	return nil
}

func printAuditReportText(w io.Writer, r audit.Report) {
	printFaults(w, r)
	for _, loss := range r.Lost {
		fmt.Fprintf(w, "gap: %s\n", loss)
	}
	for _, last := range r.Unclosed {
		fmt.Fprintf(w, "no end: calls after entry %d may be missing, because the node left without handing over the end of its log\n", last)
	}
	if r.Begun > len(r.Lost) {
		fmt.Fprintf(w, "the log began anew %d times: its file was not there when the node started\n",
			r.Begun-len(r.Lost))
	}
	for _, a := range r.Accepted {
		fmt.Fprintf(w, "lost: %s; accepted%s\n", a.Loss, acceptedBy(a))
	}
	for _, loss := range r.Unaccepted {
		fmt.Fprintf(w, "lost or not proven: %s\n", loss)
	}
	for _, entries := range r.Unproven {
		printRange(w, r, entries)
	}
	for _, line := range r.Ignored {
		fmt.Fprintf(w, "not counted: %s is no entry of the log; a crash, a full disk or a restore can leave such a line\n",
			placeOfLine(r, line))
	}
	if r.Torn > len(r.Ignored) {
		fmt.Fprintf(w, "not counted: %d such lines in all\n", r.Torn)
	}
	fmt.Fprintf(w, "%d entries, %d of them proven, %d not\n", r.Entries, r.Proven, r.Entries-r.Proven)
	if verdict(r) == nil {
		fmt.Fprintln(w, passed(r))
	}
}

func printFaults(w io.Writer, r audit.Report) {
	for _, f := range r.Faults {
		fmt.Fprintf(w, "line %d: %s\n", f.Line, f.Text)
		if file, line := r.Locate(f); file != "" {
			fmt.Fprintf(w, "  that is line %d of %s\n", line, cli.Printable(file))
		}
	}
	if r.More > 0 {
		fmt.Fprintf(w, "and %d more\n", r.More)
	}
	for _, head := range r.Missing {
		fmt.Fprintf(w, "entry %d, which the cluster remembers, is not there: its file is missing, or ends early\n",
			head.Seq)
	}
	for _, head := range r.Changed {
		fmt.Fprintf(w, "entry %d, which the cluster remembers, is not there: "+
			"entries were changed or taken out, or a file is missing\n", head.Seq)
	}
}

func acceptedBy(a client.AcceptedAuditLoss) string {
	if a.By == "" { // see withAccepted
		return " just now"
	}
	return " by " + cli.Printable(a.By) + " at " + a.At.Format(time.RFC3339)
}

// rangeTexts has the verdict and its explanation for each reason.
var rangeTexts = map[audit.Reason]struct{ verdict, why string }{
	audit.ReasonFirst:       {"not proven", "its hash needs the entry before it"},
	audit.ReasonBreak:       {"not proven", "the hash chain breaks before the next head"},
	audit.ReasonBeforeStart: {"not proven", "the node started again before it had reported a head for them"},
	audit.ReasonSaved:       {"not proven", "no head follows, but they are as the backups saved them"},
	audit.ReasonNoHead:      {"not proven", "no head follows"},
	audit.ReasonLost:        {"lost", "the cluster knows of them, and the files lack them"},
	audit.ReasonTrimmed:     {"trimmed", "the cluster has confirmed that audit.keep deleted them"},
	audit.ReasonUnconfirmedTrim: {"trimmed, but not confirmed", "the cluster has no record of that\n" +
		"  unless you or a tool such as logrotate have removed them, somebody has deleted them: look in the backups"},
}

func printRange(w io.Writer, r audit.Report, entries audit.Range) {
	what := fmt.Sprintf("entries %d to %d", entries.First, entries.Last)
	if entries.First == entries.Last {
		what = fmt.Sprint("entry ", entries.First)
	}
	switch entries.Reason {
	case audit.ReasonLost:
	case audit.ReasonTrimmed, audit.ReasonUnconfirmedTrim:
		what += " (before " + placeOfLine(r, entries.Line) + ")"
	default:
		what += " (at " + placeOfLine(r, entries.Line) + ")"
	}
	text := rangeTexts[entries.Reason]
	fmt.Fprintf(w, "%s: %s: %s\n", text.verdict, what, text.why)
}

// placeOfLine says where an operator finds a line, given its number in all files together.
func placeOfLine(r audit.Report, number uint64) string {
	file, line := r.LocateLine(number)
	if file == "" {
		return fmt.Sprint("line ", number)
	}
	return fmt.Sprintf("line %d of %s", line, cli.Printable(file))
}

// passed returns the last line for a log without a fault.
func passed(r audit.Report) string {
	unconfirmed := func(entries audit.Range) bool { return entries.Reason == audit.ReasonUnconfirmedTrim }
	switch {
	case len(r.Accepted) > 0:
		return "passed, apart from the accepted losses"
	case r.Proven == 0:
		return "passed, but nothing is proven: these entries lead to no head that the node has reported to the cluster"
	case slices.ContainsFunc(r.Unproven, unconfirmed):
		return "passed, apart from a trim that the cluster has not confirmed"
	case r.Proven < r.Entries && !r.AwaitsHead:
		return "passed: the proven entries are as they were written"
	case r.Proven < r.Entries:
		return "passed: the proven entries are as they were written. " +
			"Newer ones are proven once the node reports them, every ten seconds"
	}
	return "passed: all entries are as they were written"
}

package backupcmd

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/cloakroom/internal/changelist"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
)

var skipReasons = map[string]string{
	sysapi.SkipCannotUndo: "a revert does not undo a linked login or a cancelled erasure",
	sysapi.SkipChangedBefore: "no usable backup has their last write before the damage; " +
		"--overwrite gives them the older value",
	sysapi.SkipChangedSince: "the field was written again after the damage began, and has that value",
	sysapi.SkipErased:       "what was erased for good never comes back",
	sysapi.SkipErasureLost: "they have asked to be erased, and an interrupted call has cancelled that: " +
		"schedule their erasure again",
	sysapi.SkipErasureStands: "their erasure was also requested outside the listed changes",
	sysapi.SkipExpired:       "the value in the backup has expired since",
	sysapi.SkipFailed:        "they changed during the revert, or a shard refused the write",
	sysapi.SkipHeld:          "a legal hold forbids any change",
	sysapi.SkipLinksLost:     "they are back, but a login or another pseudonym no longer leads to them",
	sysapi.SkipMarked: "somebody has taken their unique value or login, so their erasure stays scheduled. " +
		"If they want this account back, run 'cloakroom erase --cancel ID', and revert again",
	sysapi.SkipNotInBackup: "no usable backup from before their first change has them, so they keep their values",
	sysapi.SkipProvisional: "they are provisional, or were so in the backup",
	sysapi.SkipValueTaken:  "another person has their unique value, or took it while they awaited erasure",
}

func (r *reverter) printBackups(files []backupstore.File) {
	completed := func(i int) string { return files[i].Archive.Completed().Format(time.RFC3339) }
	if len(files) == 1 {
		fmt.Fprintf(r.env.Err, "The backup is %s, of %s.", files[0].Location, completed(0))
	} else {
		fmt.Fprintf(r.env.Err, "The values come from %d backups, of %s to %s.",
			len(files), completed(0), completed(len(files)-1))
	}
	fmt.Fprintf(r.env.Err, " The first listed change is of %s.\n", r.firstChange().UTC().Format(time.RFC3339))
}

// rows returns a row for each reason, which another revert can read, and counts the reasons.
func (r *reverter) rows() (rows []byte, skipped map[string]int) {
	skipped = map[string]int{}
	written := map[string]bool{}
	add := func(d client.Damage, reason string) {
		row := changelist.Format(d) + "," + reason
		if !written[row] { // a list that an earlier run has printed repeats its people
			rows = append(rows, row+"\n"...)
			written[row] = true
		}
	}
	for i, p := range r.done.People {
		for _, reason := range slices.Sorted(maps.Keys(p.Skipped)) {
			d := r.people[i]
			concernsWholeRow := len(p.Skipped[reason]) == 0 || reason == sysapi.SkipFailed
			if !concernsWholeRow {
				d.Fields = p.Skipped[reason]
			}
			add(d, reason)
			skipped[reason]++
		}
	}
	return rows, skipped
}

// print writes the rows to standard output, and the totals to standard error.
func (r *reverter) print() (err error) {
	rows, skipped := r.rows()
	if r.env.JSON {
		err = cli.PrintJSON(r.env.Out, r.done)
	} else if len(rows) > 0 {
		_, err = fmt.Fprintf(r.env.Out, "%s,reason\n%s", changelist.Header, rows)
	}
	for _, gap := range r.done.Gaps {
		fmt.Fprintf(r.env.Err, "warning: other writes may be unknown: %s: %s\n",
			cmp.Or(gap.Node, "cluster"), gap.Detail)
	}
	if !r.done.PeriodEnd.IsZero() {
		fmt.Fprintf(r.env.Err, "warning: the period ends at %s, when you asked for approval, and later changes are not undone. "+
			"To include them, ask again with another --to or a new list.\n", r.done.PeriodEnd.Format(time.RFC3339))
	}
	r.printTotals()
	for _, reason := range slices.Sorted(maps.Keys(skipped)) {
		fmt.Fprintf(r.env.Err, "%7d %s: %s\n", skipped[reason], reason, skipReasons[reason])
	}
	if r.order.DryRun {
		fmt.Fprintln(r.env.Err, "Only the revert itself checks whether somebody else has a unique value or a login now.")
		fmt.Fprintf(r.env.Err, "This was a dry run: nothing was changed. The hash of the list is %s.\n", r.done.List)
	}
	if skipped[sysapi.SkipFailed] > 0 {
		return errors.New("some people could not be written")
	}
	return err
}

func (r *reverter) printTotals() {
	var reverted, cancelled, unchanged int
	for _, p := range r.done.People {
		if len(p.Fields) > 0 {
			reverted++
		}
		if p.Cancelled {
			cancelled++
		}
		if len(p.Fields) == 0 && len(p.Skipped) == 0 && !p.Cancelled {
			unchanged++
		}
	}
	fmt.Fprintf(r.env.Err, "%7d listed\n%7d reverted\n%7d erasures cancelled\n", len(r.people), reverted, cancelled)
	fmt.Fprintf(r.env.Err, "%7d need nothing\n", unchanged)
}

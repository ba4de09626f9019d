package backupcmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/cloakroom/internal/changelist"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/internal/cli"
	"cloakroom/internal/connect"
	"cloakroom/internal/sysapi"
)

const (
	maxListMiB    = 1024
	revertTimeout = time.Hour // of one call
)

var skipReasons = map[string]string{
	sysapi.SkipChangedBefore: "a write between the backup and the damage is lost; --overwrite gives them the older value",
	sysapi.SkipChangedSince:  "the field was written again after the damage, and keeps that value",
	sysapi.SkipErased:        "what was erased with a receipt never comes back",
	sysapi.SkipErasureStands: "their erasure was also requested outside the listed time",
	sysapi.SkipExpired:       "the value in the backup has expired since",
	sysapi.SkipFailed:        "they changed during the revert, or a shard refused the write",
	sysapi.SkipHeld:          "a legal hold forbids any change",
	sysapi.SkipLinksLost:     "they are back, but a login or another pseudonym no longer leads to them",
	sysapi.SkipNotInBackup:   "they signed up after the backup or are unknown, and keep their values",
	sysapi.SkipProvisional:   "they are provisional, or were so in the backup",
	sysapi.SkipValueTaken:    "somebody else has their unique value now",
}

// reverter is one run of `backup revert`.
type reverter struct {
	env                       *cli.Env
	order                     client.RevertOrder
	list, principal, from, to string
	people                    []client.Damage
	done                      client.Reverted
}

func revertCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	r := reverter{env: env}
	c := &cobra.Command{
		Use:   "revert FILE|FOLDER|s3://BUCKET/PREFIX/ --list FILE",
		Short: "Restore the values of listed people from a backup, in the running cluster",
		Long: `Revert undoes the changes that 'audit query --changes' has listed. It resets the listed
fields to their values in the last backup before the first change, and cancels the
listed scheduled erasures. It shows no value, and can be repeated. You need the action
operate. A second person must approve the revert, except for a dry run or in a
single-person cluster.

  cloakroom audit query --principal app --changes --from 20m --to 5m > damage.csv
  cloakroom backup revert /var/backups/cloakroom --list damage.csv --dry-run

It skips fields that other writes have changed since the backup, and anything that was
erased with a receipt. It prints what it skipped and why, in the format that --list
reads.

If the list has only pseudonyms, give the period of the changes to undo with --from and
--to.`,
		Args: cli.WantArgs(1, "want the backup: a file, a folder, or s3://BUCKET/PREFIX/"),
		RunE: func(c *cobra.Command, args []string) error {
			source, err := backupstore.Parse(args[0])
			if err != nil {
				return cli.UsageError(err)
			}
			if err := r.readList(); err != nil {
				return err
			}
			return dialer.WithOperator(c.Context(), func(server *client.Client) error { return r.run(c.Context(), server, source) })
		},
	}
	c.Flags().StringVar(&r.list, "list", "-", "`file` with the people, - for standard input")
	c.Flags().BoolVar(&r.order.DryRun, "dry-run", false, "say what would happen, and change nothing")
	c.Flags().BoolVar(&r.order.Overwrite, "overwrite", false, "also revert fields that other writes have changed since the backup")
	c.Flags().BoolVar(&r.order.AcceptGaps, "accept-gaps", false, "go on although gaps in the audit logs may hide other writes")
	c.Flags().StringVar(&r.from, "from", "", "for plain pseudonyms: `time` at which the damage began")
	c.Flags().StringVar(&r.to, "to", "", "for plain pseudonyms: `time` at which it ended")
	c.Flags().StringVar(&r.principal, "principal", "", "for plain pseudonyms: `name` of the principal that did it (default: any)")
	return env.JSONFlag(connect.UseOperatorPort(c))
}

func (r *reverter) readList() error {
	from, badFrom := r.env.TimeFlag("from", r.from, -1)
	to, badTo := r.env.TimeFlag("to", r.to, -1)
	if to.Day {
		to.Time = to.AddDate(0, 0, 1)
	}
	if err := cmp.Or(badFrom, badTo); err != nil {
		return err
	}
	text, err := r.env.ReadFileUpTo(r.list, "the list", maxListMiB)
	if err != nil {
		return err
	}
	if r.people, err = changelist.Parse(text); err != nil || len(r.people) == 0 {
		return cli.UsageError(cmp.Or(err, errors.New("the list names nobody")))
	}
	for i := range r.people {
		switch d := &r.people[i]; {
		case !d.First.IsZero() && r.from+r.to+r.principal != "":
			return cli.Usagef("the list has its own times: --from, --to and --principal are for plain pseudonyms")
		case !d.First.IsZero():
		case from.IsZero() || !from.Before(to.Time):
			return cli.Usagef("a list of plain pseudonyms needs --from and a later --to: the time of the changes to undo")
		default:
			d.Principal, d.First, d.Last = r.principal, from.Time, to.Time
		}
	}
	return nil
}

func (r *reverter) run(ctx context.Context, server *client.Client, source backupstore.Location) error {
	first := slices.MinFunc(r.people, func(a, b client.Damage) int { return a.First.Compare(b.First) }).First
	at, a, err := source.Before(ctx, first, Warner(r.env))
	if err != nil {
		return err
	}
	fmt.Fprintf(r.env.Err, "The backup is %s, of %s. The first listed change is of %s.\n", at, a.Completed().Format(time.RFC3339), first.UTC().Format(time.RFC3339))
	for part := range slices.Chunk(r.people, sysapi.MaxReverted) {
		r.order.Parts = append(r.order.Parts, sysapi.DamageHash(part))
	}
	bar := &sentBar{show: progressbar.New(r.env.Err, "KiB of the backup checked"), total: a.PeopleBytes() * int64(len(r.order.Parts))}
	for r.order.People = range slices.Chunk(r.people, sysapi.MaxReverted) {
		if err = r.send(ctx, server, at, bar); err != nil {
			break
		}
	}
	bar.remove()
	if len(r.done.People) > 0 {
		err = cmp.Or(err, r.print())
	}
	if p, refused := errors.AsType[*client.Problem](err); err != nil && !r.order.DryRun && (!refused || p.Status >= 500 || len(r.done.People) > 0) {
		return &cli.PartialError{Err: fmt.Errorf("%w; run the same command again to finish", err)}
	}
	return err
}

func (r *reverter) send(ctx context.Context, server *client.Client, at backupstore.Location, bar io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, revertTimeout)
	defer cancel()
	file, err := at.Open(ctx)
	if err != nil {
		return err
	}
	defer file.Close()
	done, err := server.Revert(ctx, r.order, io.TeeReader(file, bar))
	if err == nil {
		r.done = client.Reverted{People: append(r.done.People, done.People...), List: done.List, Gaps: done.Gaps}
	}
	return err
}

// print writes the skipped changes to standard output, and the totals to standard error.
func (r *reverter) print() (err error) {
	var reverted, cancelled, unchanged int
	skipped, rows := map[string]int{}, []byte(changelist.Header+",reason\n")
	for i, p := range r.done.People {
		reverted += min(len(p.Fields), 1)
		if p.Cancelled {
			cancelled++
		} else if len(p.Fields)+len(p.Skipped) == 0 {
			unchanged++
		}
		for _, reason := range slices.Sorted(maps.Keys(p.Skipped)) {
			d := r.people[i]
			d.Fields = p.Skipped[reason]
			rows = fmt.Appendf(rows, "%s,%s\n", changelist.Format(d), reason)
			skipped[reason]++
		}
	}
	if r.env.JSON {
		err = cli.PrintJSON(r.env.Out, r.done)
	} else if len(skipped) > 0 {
		_, err = r.env.Out.Write(rows)
	}
	for _, gap := range r.done.Gaps {
		fmt.Fprintf(r.env.Err, "warning: other writes may be unknown: %s: %s\n", cmp.Or(gap.Node, "cluster"), gap.Detail)
	}
	fmt.Fprintf(r.env.Err, "%7d listed\n%7d reverted\n%7d erasures cancelled\n%7d need nothing\n", len(r.people), reverted, cancelled, unchanged)
	for _, reason := range slices.Sorted(maps.Keys(skipped)) {
		fmt.Fprintf(r.env.Err, "%7d %s: %s\n", skipped[reason], reason, skipReasons[reason])
	}
	if r.order.DryRun {
		fmt.Fprintf(r.env.Err, "This was a dry run: nothing was changed. The hash of the list is %s.\n", r.done.List)
	}
	if skipped[sysapi.SkipFailed] > 0 {
		return errors.New("some people could not be written")
	}
	return err
}

// sentBar shows how many bytes were written to it. net/http may still write after a refused call has returned.
type sentBar struct {
	mu          sync.Mutex
	show        func(done, of int)
	sent, total int64
}

func (b *sentBar) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.sent += int64(len(p))
	b.show(int(b.sent>>10), int(b.total>>10))
	return len(p), nil
}

func (b *sentBar) remove() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.total = 0
	b.show(0, 0)
}

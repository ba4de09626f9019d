package backupcmd

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/cmd/cloakroom/internal/changelist"
	"cloakroom/cmd/cloakroom/internal/progressbar"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

const (
	maxListMiB    = 1024
	revertTimeout = time.Hour // of one call
)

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
		Short: "Restore the values of listed people from backups, in the running cluster",
		Long: `Revert undoes the changes that 'audit query --changes' has listed. It resets each listed
field to its value in the last backup before that person's damage, and cancels the
listed scheduled erasures. It shows no value, and can be repeated. You need the action
operate. A second person must approve the revert, except for a dry run or in a
single-person cluster.

  cloakroom audit query --principal app --changes --from 20m --to 5m > damage.csv
  cloakroom backup revert /var/backups/cloakroom --list damage.csv --dry-run

If somebody has signed up with a unique value of a person who awaits erasure, that person
is marked. Revert lists them, and leaves them as they are. Only 'erase --cancel' brings
them back.

Revert skips fields that other writes have changed since the backup, and anything that
was erased with a receipt. It prints what it skipped and why, in the format that --list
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
			return dialer.WithOperator(c.Context(), func(server *client.Client) error {
				return r.run(c.Context(), server, source)
			})
		},
	}
	c.Flags().StringVar(&r.list, "list", "-", "`file` with the people, - for standard input")
	c.Flags().BoolVar(&r.order.DryRun, "dry-run", false, "say what would happen, and change nothing")
	c.Flags().BoolVar(&r.order.Overwrite, "overwrite", false,
		"also revert fields that other writes have changed since the backup")
	c.Flags().BoolVar(&r.order.AcceptGaps, "accept-gaps", false,
		"go on although gaps in the audit logs may hide other writes")
	c.Flags().StringVar(&r.from, "from", "", "for plain pseudonyms: `time` at which the damage began")
	c.Flags().StringVar(&r.to, "to", "", "for plain pseudonyms: `time` at which it ended")
	c.Flags().StringVar(&r.principal, "principal", "",
		"for plain pseudonyms: `name` of the principal that did it (default: any)")
	return env.JSONFlag(connect.UseOperatorPort(c))
}

// readList reads the list into r.people. Plain pseudonyms get their period and principal from the flags.
func (r *reverter) readList() error {
	from, err := r.env.TimeFlag("from", r.from, -1)
	if err != nil {
		return err
	}
	to, err := r.env.TimeFlag("to", r.to, -1)
	if err != nil {
		return err
	}
	if to.Day {
		to.Time = to.AddDate(0, 0, 1)
	}
	text, err := r.env.ReadFileUpTo(r.list, "the list", maxListMiB)
	if err != nil {
		return err
	}
	if r.people, err = changelist.Parse(text); err != nil {
		return cli.UsageError(err)
	}
	if len(r.people) == 0 {
		return cli.UsageError(errors.New("the list names nobody"))
	}
	for i := range r.people {
		d := &r.people[i]
		if !d.First.IsZero() {
			if r.from != "" || r.to != "" || r.principal != "" {
				return cli.Usagef("the list has its own times: --from, --to and --principal are for plain pseudonyms")
			}
			continue
		}
		if from.IsZero() || !from.Before(to.Time) {
			return cli.Usagef("a list of plain pseudonyms needs --from and a later --to: " +
				"the time of the changes to undo")
		}
		d.Principal = r.principal
		d.First = from.Time
		d.Last = to.Time
	}
	return nil
}

// part is what one call sends.
type part struct {
	people []client.Damage
	files  []backupstore.File // the oldest first
}

// split divides the list into parts, and finds the backups that each needs: the last one before each time
// at which one of its people may have been changed.
func (r *reverter) split(files []backupstore.File) (parts []part) {
	if len(r.people) > sysapi.MaxReverted {
		sortByPerson(r.people)
	}
	all := make([]client.RevertBackup, len(files))
	for i, f := range files {
		all[i] = client.RevertBackup{
			Hash:      hex.EncodeToString(f.Archive.Hash[:]),
			Size:      f.Archive.Size,
			Completed: f.Archive.Completed(),
		}
	}
	r.order.Parts = nil
	r.order.Backups = nil
	for people := range slices.Chunk(r.people, sysapi.MaxReverted) {
		p := part{people: people}
		hash := sysapi.DamageHash(people)
		needed := make([]bool, len(files))
		for _, d := range people {
			first := max(sysapi.LastBefore(all, d.First), 0)
			last := max(sysapi.LastBefore(all, d.Last), 0)
			for i := first; i <= last; i++ {
				needed[i] = true
			}
		}
		for i, b := range all {
			b.Part = hash
			if needed[i] {
				p.files = append(p.files, files[i])
				r.order.Backups = append(r.order.Backups, b)
			}
		}
		parts = append(parts, p)
		r.order.Parts = append(r.order.Parts, hash)
	}
	// If one backup serves every row, the order needs no list of backups.
	if used := usedFiles(parts); len(used) == 1 && used[0].Archive.Completed().Before(r.firstChange()) {
		r.order.Backups = nil
	}
	return parts
}

// sortByPerson sorts rows by their person's first change,
// so that a part needs few backups and has all rows of its people.
func sortByPerson(rows []client.Damage) {
	first := map[string]time.Time{}
	for _, d := range rows {
		if t, seen := first[d.ID]; !seen || d.First.Before(t) {
			first[d.ID] = d.First
		}
	}
	slices.SortStableFunc(rows, func(a, b client.Damage) int {
		return cmp.Or(first[a.ID].Compare(first[b.ID]), cmp.Compare(a.ID, b.ID))
	})
}

// usedFiles returns the backups of the parts, each once and the oldest first.
func usedFiles(parts []part) (files []backupstore.File) {
	for _, p := range parts {
		files = append(files, p.files...)
	}
	slices.SortFunc(files, func(a, b backupstore.File) int {
		return a.Archive.Completed().Compare(b.Archive.Completed())
	})
	return slices.CompactFunc(files, func(a, b backupstore.File) bool { return a.Archive == b.Archive })
}

func (r *reverter) firstChange() time.Time {
	return slices.MinFunc(r.people, func(a, b client.Damage) int { return a.First.Compare(b.First) }).First
}

func (r *reverter) run(ctx context.Context, server *client.Client, source backupstore.Location) error {
	last := slices.MaxFunc(r.people, func(a, b client.Damage) int { return a.Last.Compare(b.Last) }).Last
	files, err := source.AllBefore(ctx, last, Warner(r.env))
	if err != nil {
		return err
	}
	parts := r.split(files)
	r.printBackups(usedFiles(parts))
	err = r.sendAll(ctx, server, parts)
	if len(r.done.People) > 0 {
		printErr := r.print() // also after a failure, to show what was done
		if err == nil {
			err = printErr
		}
	}
	problem, answered := errors.AsType[*client.Problem](err)
	refused := answered && problem.Status < 500
	mayHaveWritten := !r.order.DryRun && (!refused || len(r.done.People) > 0)
	if err != nil && mayHaveWritten {
		return &cli.PartialError{Err: fmt.Errorf("%w; run the same command again to finish", err)}
	}
	return err
}

func (r *reverter) sendAll(ctx context.Context, server *client.Client, parts []part) error {
	bar := &sentBar{show: progressbar.New(r.env.Err, "KiB of backups checked")}
	defer bar.remove()
	for _, p := range parts {
		for _, f := range p.files {
			bar.total += f.Archive.Size
		}
	}
	for _, p := range parts {
		if err := r.send(ctx, server, p, bar); err != nil {
			return err
		}
	}
	return nil
}

func (r *reverter) send(ctx context.Context, server *client.Client, p part, bar io.Writer) error {
	ctx, cancel := context.WithTimeout(ctx, revertTimeout)
	defer cancel()
	var files []io.Reader
	for _, f := range p.files { // all at once, so that a timed backup cannot delete one meanwhile
		file, err := f.Open(ctx)
		if err != nil {
			return err
		}
		defer file.Close()
		files = append(files, io.LimitReader(file, f.Archive.Size))
	}
	r.order.People = p.people
	done, err := server.Revert(ctx, r.order, io.TeeReader(io.MultiReader(files...), bar))
	if err == nil {
		done.People = append(r.done.People, done.People...)
		done.PeriodEnd = cmp.Or(done.PeriodEnd, r.done.PeriodEnd)
		r.done = done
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

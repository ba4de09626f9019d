package backupcmd

import (
	"cmp"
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
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/cli"
	"cloakroom/internal/connect"
	"cloakroom/internal/dates"
	"cloakroom/internal/feature"
	"cloakroom/internal/wait"
)

const (
	// DefaultMaxAge is the maximum age of the backups that a loop saves.
	DefaultMaxAge = "30d"
	// idleInterval is how often a loop saves although nothing has changed. Old backups can be deleted only after a new one.
	idleInterval = 12 * time.Hour
	// retryInterval is how soon a loop tries again after its first failure.
	retryInterval = 15 * time.Second
	// undoInterval is how often a loop asks whether there was an undo.
	undoInterval = 2 * time.Second
	// maxUndoDelay bounds the time between two backups during a long run of undos.
	maxUndoDelay = 30 * time.Second
	// StopTimeout bounds the backup that a loop saves when it is stopped. A signal ends any command after a minute.
	StopTimeout = 50 * time.Second
)

// ParseSchedule parses the values of --every and --max-age, which may be empty. prefix begins both flags' names.
func ParseSchedule(prefix, everyText, ageText string) (every, maxAge time.Duration, err error) {
	if everyText != "" {
		if every, err = dates.ParseDuration(everyText); err != nil || every < time.Second || every > idleInterval {
			return 0, 0, cli.Usagef("%severy: want 1s to 12h, such as 4m", prefix)
		}
	}
	if maxAge, err = dates.ParseDuration(cmp.Or(ageText, DefaultMaxAge)); err != nil || maxAge < time.Hour || maxAge > 3660*24*time.Hour {
		return 0, 0, cli.Usagef("%smax-age: want 1h to 10y, such as 30d", prefix)
	}
	return every, maxAge, nil
}

// series saves backups into a folder, and deletes those that are superseded or older than the maximum age.
type series struct {
	*saver
	folder backupstore.Series
	every  time.Duration

	last    *backup.Archive
	savedAt time.Time

	undoneAt  time.Time     // when an undo last ended a pause
	undoDelay time.Duration // the least length of the next pause
}

func (s *saver) runSeries(ctx context.Context, dialer *connect.Dialer, target, every, maxAge string) (err error) {
	if s.keep > 0 || s.order.DirectoryOnly || !s.target.IsFolder() {
		return cli.Usagef("--every and --max-age: want a folder that exists or an S3 prefix that ends with /, and neither --keep nor --directory-only")
	}
	r := series{saver: s}
	if r.every, r.folder.MaxAge, err = ParseSchedule("--", every, maxAge); err != nil {
		return err
	}
	if r.folder.Location, err = backupstore.ParseFolder(target); err != nil {
		return err
	}
	s.target = r.folder.Location
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if s.child {
		go func() { // ends with the parent process, which has the other end of the pipe
			_, err := s.env.In.Read(make([]byte, 1)) // a byte announces an orderly stop, and io.EOF means that the node is gone
			cancel(err)
		}()
	} else if _, err := r.folder.ID(ctx, true); err != nil {
		return err
	}
	return dialer.WithOperator(ctx, func(server *client.Client) error {
		if r.every > 0 {
			r.loop(ctx, server)
			if !errors.Is(context.Cause(ctx), io.EOF) {
				r.saveAtStop(context.WithoutCancel(ctx), server)
			}
			return nil
		}
		d, err := r.round(ctx, server)
		if err != nil {
			return err
		}
		return d.print(s.env, savedVerdict)
	})
}

// loop saves until ctx ends. It prints every failure, and each warning when it is new.
func (r *series) loop(ctx context.Context, server *client.Client) {
	var warned []string
	for pause, failed := time.Duration(0), false; r.pause(ctx, server, pause) == nil; {
		began := time.Now()
		d, err := r.round(ctx, server)
		pause = r.every - time.Since(began)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			Warner(r.env)("the backup to " + r.target.String() + " has failed: " + cli.ErrorText(err))
			if !failed {
				pause = min(pause, retryInterval)
			}
		case failed:
			fmt.Fprintf(r.env.Err, "The backups to %s work again.\n", r.target)
		}
		failed = err != nil
		if d == nil {
			continue
		}
		before := warned
		warned = nil
		d.warn(func(text string) {
			warned = append(warned, text)
			if !slices.Contains(before, text) {
				Warner(r.env)(text)
			}
		})
		r.print(d)
	}
}

func (r *series) print(d *description) {
	if r.env.JSON {
		_ = cli.PrintJSON(r.env.Out, d) // backups continue even if nobody reads the output
	} else {
		fmt.Fprintf(r.env.Out, "Saved %s with %d people, and deleted %d older backups.\n", d.File, d.Subjects, len(d.Deleted))
	}
}

// pause waits for d, or until the last backup lacks an undo. Each undo in a run waits twice as long as the one before,
// so that many cancellations make few backups.
func (r *series) pause(ctx context.Context, server *client.Client, d time.Duration) error {
	paused, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for next := max(undoInterval, r.undoDelay); wait.For(paused, next) == nil; next = undoInterval {
		if time.Since(r.undoneAt) > 2*maxUndoDelay {
			r.undoDelay = 0
		}
		if r.last == nil {
			continue
		}
		if undone, _ := server.UndoneSinceBackup(paused, r.saved()); undone { // the next round reports a lasting failure
			r.undoneAt, r.undoDelay = time.Now(), min(2*max(r.undoDelay, undoInterval), maxUndoDelay)
			break
		}
	}
	return ctx.Err()
}

// saveAtStop saves the changes that the last backup lacks. It gives up early if the node does not answer.
func (r *series) saveAtStop(ctx context.Context, server *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, StopTimeout)
	defer cancel()
	brief, cancel := context.WithTimeout(ctx, StopTimeout/10)
	defer cancel()
	changed, err := true, error(nil)
	if r.last != nil {
		changed, err = server.ChangedSinceBackup(brief, r.saved())
	} else {
		_, err = server.PublicStatus(brief)
	}
	var d *description
	if changed && err == nil {
		fmt.Fprintf(r.env.Err, "Saving a last backup to %s, for at most %s. A second signal stops at once.\n", r.target, StopTimeout)
		d, err = r.round(ctx, server)
	}
	if err != nil {
		Warner(r.env)("the last backup to " + r.target.String() + " has failed: " + cli.ErrorText(err))
	} else if d != nil {
		r.print(d)
	}
}

func (r *series) saved() client.SavedBackup {
	return client.SavedBackup{Manifest: r.last.ManifestText, Signature: r.last.Signature}
}

// round saves a backup, deletes superseded ones, and reports the folder to the cluster.
// It returns nil, nil if the last backup is still current.
func (r *series) round(ctx context.Context, server *client.Client) (*description, error) {
	ctx, cancel := context.WithCancel(ctx) // a context that never ends would keep every opened file in memory
	defer cancel()
	id, err := r.folder.ID(ctx, false)
	if err != nil || r.isCurrent(ctx, server) {
		return nil, err
	}
	d, err := r.run(ctx, server)
	if backupstore.IsFull(err) && r.makeRoom(ctx, server) {
		d, err = r.run(ctx, server)
	}
	if err != nil || d.diskFailed {
		return d, err
	}
	r.last, r.savedAt = d.archive, time.Now()
	t, err := r.folder.Thin(ctx, d.archive)
	if err == nil {
		d.Pruned, d.thinned = t.Pruned, true
		err = r.report(ctx, server, id, t)
	}
	if d.thinned && !feature.Level(d.archive.Level).BackupReports() && err != nil {
		d.Warnings = append(d.Warnings, "below cluster level 4, receipts and `cloakroom health` know nothing of this folder")
	} else if err != nil {
		return nil, fmt.Errorf("%s is complete, but --max-age: %w", d.File, err)
	}
	return d, nil
}

// report tells the cluster what is left in the folder.
func (r *series) report(ctx context.Context, server *client.Client, id string, t backupstore.Thinned) error {
	store := client.BackupStore{ID: id, Name: r.target.String(), Oldest: t.Oldest, Unbounded: t.Unbounded,
		MaxAgeSec: uint32(r.folder.MaxAge.Seconds()), EverySec: uint32(r.every.Seconds()), UsableFrom: t.Usable.Completed(), UsableEpoch: int(t.Usable.Lowest)}
	err := server.ReportBackupStore(ctx, store)
	if errors.Is(err, cloakroom.ErrMalformed) { // a node of 0.5.0
		store.UsableFrom, store.UsableEpoch = time.Time{}, 0
		err = server.ReportBackupStore(ctx, store)
	}
	return err
}

// makeRoom deletes superseded backups from a full folder, and reports whether it deleted any.
func (r *series) makeRoom(ctx context.Context, server *client.Client) bool {
	if node, err := server.PublicStatus(ctx); err != nil || node.DiskFailed {
		return false
	}
	deleted, err := r.folder.MakeRoom(ctx, r.begun)
	if err != nil {
		Warner(r.env)("the full folder cannot be thinned: " + cli.ErrorText(err))
	}
	if len(deleted) > 0 {
		Warner(r.env)(fmt.Sprintf("%s was full, and thinning it has deleted %d older backups", r.target, len(deleted)))
	}
	return len(deleted) > 0
}

// isCurrent reports whether the last backup is recent, is still there, and surely has every change.
func (r *series) isCurrent(ctx context.Context, server *client.Client) bool {
	if r.last == nil || time.Since(r.savedAt) >= idleInterval {
		return false
	}
	file, err := r.target.For(r.last.Header).Open(ctx)
	if err != nil {
		return false
	}
	file.Close()
	changed, err := server.ChangedSinceBackup(ctx, r.saved())
	return err == nil && !changed
}

func forgetCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return connect.UseOperatorPort(&cobra.Command{
		Use:   "forget FOLDER",
		Short: "Tell the cluster that a folder of backups is gone",
		Long: `Forget removes what 'backup save --max-age' has reported about a folder or an S3 prefix,
so that receipts and health no longer take that folder into account. It deletes no
backup, so delete them yourself first.`,
		Args: cli.WantArgs(1, "want the absolute path of the folder, or s3://BUCKET/PREFIX/"),
		RunE: dialer.OperatorRunE(func(ctx context.Context, server *client.Client, args []string) error {
			err := server.ReportBackupStore(ctx, client.BackupStore{Name: strings.TrimSuffix(args[0], "/") + "/"})
			if err == nil {
				_, err = fmt.Fprintln(env.Out, "The cluster has forgotten that folder.")
			}
			return err
		}),
	})
}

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

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/dates"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
	"cloakroom/internal/wait"
)

const (
	// DefaultMaxAge is the maximum age of the backups that a loop saves.
	DefaultMaxAge = "30d"
	// idleInterval is how often a loop saves although nothing has changed.
	// Old backups can be deleted only after a new one.
	idleInterval = 12 * time.Hour
	// retryInterval is how soon a loop tries again after a failure. Later it waits as long as the failures have lasted.
	retryInterval = 15 * time.Second
	// undoInterval is how often a loop asks whether there was an undo, or a change that a restore must not undo.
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
	ageText = cmp.Or(ageText, DefaultMaxAge)
	maxAge, err = dates.ParseDuration(ageText)
	if err != nil || maxAge < time.Hour || maxAge > 3660*24*time.Hour {
		return 0, 0, cli.Usagef("%smax-age: want 1h to 10y, such as 30d", prefix)
	}
	return every, maxAge, nil
}

// series saves backups into a folder, deletes those that are superseded or too old,
// and reports the folder to the cluster.
type series struct {
	*saver
	folder backupstore.Series
	every  time.Duration

	listing []string // of the folder, before the last report
	stuck   bool     // the last report named a file, whose owner may have changed since
	last    *backup.Archive
	savedAt time.Time

	audit auditState

	directoryIndex uint64        // of the last backup of the directory alone
	directoryAt    time.Time     // when the next such backup may begin
	directoryDelay time.Duration // the last pause between two of them

	undoneAt  time.Time     // when an undo last ended a pause
	undoDelay time.Duration // the least length of the next pause
}

// fewPeople is the number of people below which ordinary use changes most of them, so that `up` does not warn of it.
const fewPeople = 20

// runSeries saves to a folder, once or in a loop.
func (s *saver) runSeries(ctx context.Context, dialer *connect.Dialer, target, every, maxAge string) (err error) {
	r := series{saver: s}
	s.beforeNote = r.prepareForRetirement
	if every != "" || maxAge != "" {
		if r.every, r.folder.MaxAge, err = ParseSchedule("--", every, maxAge); err != nil {
			return err
		}
	}
	if r.folder.Location, err = backupstore.ParseFolder(target); err != nil {
		return r.refuseFolder(ctx, dialer, strings.TrimSuffix(target, "/")+"/", err)
	}
	if !s.target.IsFolder() && s.retryFor == 0 {
		why := fmt.Errorf("%s: want a folder that exists, on a disk that is mounted, "+
			"or an S3 prefix that ends with /", target)
		return r.refuseFolder(ctx, dialer, r.folder.String(), why)
	}
	if r.folder.MaxAge > 0 || !s.target.IsFolder() {
		s.target = r.folder.Location
	}
	if r.every == 0 {
		return s.saveOnce(ctx, dialer, r.round)
	}
	if maxAge == "" {
		fmt.Fprintf(s.env.Err, "Note: backups older than %s are deleted. --max-age sets another age.\n", DefaultMaxAge)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	if s.child {
		r.folder.QuietBelow = fewPeople

		go func() { // ends with the parent process, which has the other end of the pipe
			// A byte announces an orderly stop, and io.EOF means that the node is gone.
			_, err := s.env.In.Read(make([]byte, 1))
			cancel(err)
		}()
	} else if _, err := r.folder.Identify(ctx, nil); err != nil {
		return err
	}
	return s.withNodes(ctx, *dialer, func() error {
		r.loop(ctx)
		if !errors.Is(context.Cause(ctx), io.EOF) {
			r.saveAtStop(context.WithoutCancel(ctx), s.nodes.server())
		}
		return nil
	})
}

// loop saves until ctx ends. It prints every failure, and each warning when it is new.
func (r *series) loop(ctx context.Context) {
	var warned []string
	var due, failingSince time.Time
	var pause time.Duration
	failed := false
	for r.pause(ctx, r.nodes.server(), pause) == nil {
		began := time.Now()
		d, err := r.nodes.try(ctx, r.round)
		if err == nil || !began.Before(due) { // an early round that fails does not postpone the next one
			due = began.Add(r.every)
		}
		pause = time.Until(due)
		switch {
		case ctx.Err() != nil:
			return
		case err != nil:
			Warner(r.env)("the backup to " + r.target.String() + " has failed: " + cli.ErrorText(err))
			if !failed {
				failingSince = time.Now()
			}
			pause = min(pause, max(retryInterval, time.Since(failingSince)))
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
		fmt.Fprintf(r.env.Out, "Saved %s with %d people, and deleted %d older backups.\n",
			d.File, d.Subjects, len(d.Deleted))
	}
}

// pause waits for d, or until there is an undo (a revert or a cancelled erasure) that the last backup lacks. Each undo
// in a run waits twice as long as the one before, so that many cancellations make few backups. Meanwhile pause saves
// the directory if that is urgent, and goes on saving unfinished audit logs.
func (r *series) pause(ctx context.Context, server *client.Client, d time.Duration) error {
	paused, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	for began := time.Now(); wait.For(paused, undoInterval) == nil; {
		if time.Since(r.undoneAt) > 2*maxUndoDelay {
			r.undoDelay = 0
		}
		if r.last == nil {
			continue
		}
		lacks, err := server.CompareBackup(paused, r.saved()) // the next round reports a lasting failure
		switch {
		case err != nil && paused.Err() == nil:
			server = r.nodes.next()
		case lacks.Undone && time.Since(began) >= r.undoDelay:
			r.undoneAt = time.Now()
			r.undoDelay = min(2*max(r.undoDelay, undoInterval), maxUndoDelay)
			return ctx.Err()
		case lacks.UrgentIndex > max(r.last.Index, r.directoryIndex) && !time.Now().Before(r.directoryAt):
			if !r.saveDirectory(ctx, server) {
				return ctx.Err() // a whole round tells the cluster of a failure
			}
		case r.audit.unfinished:
			r.saveAudit(ctx, server, true)
		}
	}
	return ctx.Err()
}

// saveDirectory saves the changes that a restore must not undo. In a run of them, each backup waits twice
// as long as the one before. A large directory takes at most a fifth of the time.
func (r *series) saveDirectory(ctx context.Context, server *client.Client) (saved bool) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	began := time.Now()
	s := *r.saver // a copy, so that the loop keeps its own order
	s.order = client.BackupOrder{DirectoryOnly: true}
	s.urgent = true
	d, err := s.run(ctx, server)
	if err == nil {
		r.directoryIndex = d.archive.Index
		err = r.folder.PruneUrgent(ctx, d.archive, new(backupstore.Thinned))
	}
	if began.Sub(r.directoryAt) > max(r.directoryDelay, 2*undoInterval) {
		r.directoryDelay = 0
	}
	r.directoryDelay = min(max(2*r.directoryDelay, undoInterval/2), maxUndoDelay)
	r.directoryAt = time.Now().Add(max(r.directoryDelay, min(4*time.Since(began), r.every)))
	if err == nil {
		r.saveAudit(ctx, server, true)
	} else if ctx.Err() == nil {
		Warner(r.env)("the backup of the directory to " + r.target.String() + " has failed: " + cli.ErrorText(err))
	}
	return err == nil
}

// saveAtStop saves the changes that the last backup lacks. It gives up early if the node does not answer.
func (r *series) saveAtStop(ctx context.Context, server *client.Client) {
	ctx, cancel := context.WithTimeout(ctx, StopTimeout)
	defer cancel()
	brief, cancel := context.WithTimeout(ctx, StopTimeout/10)
	defer cancel()
	changed := true
	var err error
	if r.last != nil {
		changed, err = server.ChangedSinceBackup(brief, r.saved())
	} else {
		_, err = r.nodes.status(brief)
	}
	var d *description
	if changed && err == nil {
		fmt.Fprintf(r.env.Err, "Saving a last backup to %s, for at most %s. A second signal stops at once.\n",
			r.target, StopTimeout)
		d, err = r.round(ctx, server)
	} else if err == nil && r.isCurrent(ctx, server) {
		r.saveAudit(ctx, server, false)
		err = r.audit.failure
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

// round saves a backup, deletes superseded ones, and reports the folder to the cluster, or why it could not save.
// It returns nil, nil if the last backup is still current.
func (r *series) round(ctx context.Context, server *client.Client) (*description, error) {
	ctx, cancel := context.WithCancel(ctx) // a context that never ends would keep every opened file in memory
	defer cancel()
	reports, err := r.loadReports(ctx, server, r.folder.String())
	if err != nil {
		return nil, err
	}
	d, err := r.saveAndThin(ctx, reports)
	if errors.Is(err, backupstore.ErrNotMounted) {
		reports.fail(ctx, notMounted(r.folder.String()))
		return nil, err
	}
	if err != nil && ctx.Err() == nil {
		if why := cli.ErrorText(err); r.deletes() || isNotMounted(why) {
			reports.fail(ctx, why)
		}
	}
	if err == nil && r.audit.failure != nil { // the report has it
		return d, completeBut(r.last.Name, r.audit.failure)
	}
	return d, err
}

// deletes reports whether the command is meant to be repeated on its folder, and to delete older backups there.
func (r *series) deletes() bool { return r.folder.MaxAge > 0 || r.keep > 0 }

// saveAndThin does the work of [series.round], except for reporting a failure.
func (r *series) saveAndThin(ctx context.Context, reports *reports) (*description, error) {
	server := reports.server
	listing, err := r.identify(ctx, reports)
	if err != nil {
		return nil, cli.WithHint(err, untouched)
	}
	if r.isCurrent(ctx, server) {
		r.saveAudit(ctx, server, false)
		folderChanged := !slices.Equal(listing, r.listing)
		reportOutdated := !reports.isCurrent() || !reports.hasAudit(&r.audit)
		if folderChanged || reportOutdated || r.stuck || r.audit.failure != nil {
			err = r.thin(ctx, reports, describe(r.last))
			r.listing = listing
		}
		return nil, err
	}
	d, err := r.saveMakingRoom(ctx, server)
	if err != nil || d.diskFailed {
		return d, err
	}
	r.last = d.archive
	r.savedAt = time.Now()
	r.listing = listing
	r.directoryIndex = 0
	r.saveAudit(ctx, server, true)
	d.Warnings = append(d.Warnings, r.audit.warnings...)
	if r.expireOld {
		d.Expiring, err = r.folder.ExpireOld(ctx, d.Cluster, d.archive)
	}
	if err == nil {
		err = r.thin(ctx, reports, d)
	}
	if err != nil {
		return nil, completeBut(d.File, err)
	}
	return d, nil
}

// saveMakingRoom saves a backup. If the disk is full, it tries again after deleting superseded backups,
// and then after deleting pieces of the audit logs.
func (r *series) saveMakingRoom(ctx context.Context, server *client.Client) (*description, error) {
	d, err := r.run(ctx, server)
	if backupstore.IsFull(err) && r.folder.MaxAge > 0 {
		if deleted := r.makeRoom(ctx); deleted {
			d, err = r.run(ctx, server)
		}
	}
	for backupstore.IsFull(err) && r.incrementalAudit {
		if deleted := r.dropAudit(ctx, server); !deleted {
			break
		}
		d, err = r.run(ctx, server)
	}
	return d, err
}

// thin deletes what d supersedes, reports the rest, and adds the results to d.
func (r *series) thin(ctx context.Context, reports *reports, d *description) error {
	var contents *backupstore.Thinned
	if r.deletes() || r.expireOld { // reading every backup's manifest would slow down a plain save
		t, err := r.folder.Thin(ctx, d.archive)
		if err != nil && r.folder.MaxAge > 0 {
			return err
		} else if err != nil { // --keep has done its work, and only the count is missing
			d.Warnings = append(d.Warnings, "receipts must assume that the folder has everybody: "+cli.ErrorText(err))
			t = backupstore.Thinned{Unbounded: true, Usable: d.archive}
		}
		contents = &t
		r.stuck = stuckFile(&t) != ""
		d.addContents(&t, r.folder.MaxAge > 0)
	}
	err := reports.saved(ctx, d.archive, contents, &r.audit)
	if err != nil && r.folder.MaxAge == 0 {
		d.Warnings = append(d.Warnings,
			"receipts and `cloakroom health` know nothing of this backup's folder: "+cli.ErrorText(err))
		return nil
	}
	return err
}

// makeRoom deletes superseded backups from a full folder, and reports whether it deleted any.
func (r *series) makeRoom(ctx context.Context) bool {
	if node, err := r.nodes.status(ctx); err != nil || node.DiskFailed {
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

// isCurrent reports whether the last backup is recent, is still there and not cut short, and surely has every change.
func (r *series) isCurrent(ctx context.Context, server *client.Client) bool {
	if r.last == nil || time.Since(r.savedAt) >= idleInterval {
		return false
	}
	file, err := r.target.For(r.last.Header).Open(ctx)
	if err != nil {
		return false
	}
	defer file.Close()
	if _, err := backup.Skim(file); err != nil {
		return false
	}
	changed, err := server.ChangedSinceBackup(ctx, r.saved())
	return err == nil && !changed
}

package backupcmd

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"cloakroom/client"
	"cloakroom/cmd/cloakroom/internal/backupstore"
	"cloakroom/internal/backup"
	"cloakroom/internal/feature"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/cli"
	"cloakroom/internal/ui/connect"
)

// notMounted is the failure of a folder in whose place a command has found an empty one.
func notMounted(name string) string {
	return sysapi.FailureNotMounted + ": the folder has lost its backups, so its disk may not be mounted; " +
		"mount it, or if you emptied or replaced it on purpose, run `cloakroom backup forget " + cli.ShellQuote(name) + "`"
}

func notMountedError(name string) error { return errors.New(notMounted(name)) }

func isNotMounted(failure string) bool {
	return sysapi.HasFailureCode(failure, sysapi.FailureNotMounted)
}

// isHidden reports whether a job of 0.12.0 or older has saved beneath a mount point, and recorded that in s.
func isHidden(s client.BackupStore) bool {
	return sysapi.HasFailureCode(s.Failure, sysapi.FailureHidden)
}

// reports is what the cluster knows of the folders with one name, during one round.
// Several machines may have that path.
type reports struct {
	server   *client.Client
	level    feature.Level      // of the cluster
	schedule client.BackupStore // the name, and the command's interval and maximum age
	known    []client.BackupStore
	jobs     []client.BackupStore // the folders of any name to which a job saves with --max-age
	id       string               // of the folder at hand; "" until it is identified
}

// loadReports asks the cluster about the folders with that name. The result is usable even with an error.
func (r *series) loadReports(ctx context.Context, server *client.Client, name string) (*reports, error) {
	all, err := server.BackupStores(ctx)
	jobs := slices.DeleteFunc(slices.Clone(all.Stores), func(s client.BackupStore) bool {
		return s.MaxAgeSec == 0 || sysapi.HasFailureCode(s.Failure, sysapi.FailureAbandoned)
	})
	reported := slices.ContainsFunc(all.Stores, func(s client.BackupStore) bool { return s.Name == name })
	if r.folder.MaxAge == 0 && !reported {
		name = nameUsedByJob(jobs, name)
	}
	p := &reports{
		server: server,
		level:  feature.Level(all.Level),
		jobs:   jobs,
		schedule: client.BackupStore{
			Name:      name,
			MaxAgeSec: uint32(r.folder.MaxAge.Seconds()),
			EverySec:  uint32(r.every.Seconds()),
		},
		known: slices.DeleteFunc(all.Stores, func(s client.BackupStore) bool { return s.Name != name }),
	}
	return p, err
}

// nameUsedByJob returns the path by which a job reaches the same local folder, as through a link, or else name.
func nameUsedByJob(jobs []client.BackupStore, name string) string {
	own, err := os.Stat(name)
	if err != nil {
		return name
	}
	for _, job := range jobs {
		if other, err := os.Stat(job.Name); err == nil && os.SameFile(own, other) {
			return job.Name
		}
	}
	return name
}

// jobOf returns the report of the job that saves to the found folder with --max-age, or the zero value. Of several
// jobs, it takes the one with the longest maximum age.
func (p *reports) jobOf(found backupstore.Identity) (longest client.BackupStore) {
	// A container or another machine may have a local folder at another path. The file with the ID is the same.
	anyPath := !found.Unmarked && filepath.IsAbs(p.schedule.Name)
	for _, job := range p.jobs {
		same := job.ID == found.ID && (anyPath || job.Name == p.schedule.Name)
		if same && job.MaxAgeSec > longest.MaxAgeSec {
			longest = job
		}
	}
	return longest
}

// identify finds the folder's ID, and makes the folder known before a backup is written to it.
// It returns the folder's listing.
func (r *series) identify(ctx context.Context, p *reports) ([]string, error) {
	ids := p.ids()
	found, err := r.folder.Identify(ctx, ids)
	switch {
	case err != nil && !r.deletes() && !r.expireOld: // a plain save does not need the right to list
		p.id = r.folder.UnlistedID(ids)
		return nil, nil
	case err != nil:
		return nil, err
	case p.lacksDisk(found):
		return nil, notMountedError(p.schedule.Name)
	}
	marked := r.folder.MaxAge > 0
	if marked {
		if err := r.folder.Mark(ctx, &found); err != nil {
			return nil, err
		}
	}
	p.id = found.ID
	if r.folder.MaxAge == 0 {
		r.job = p.jobOf(found)
	}
	r.folder.InUse = r.deletes() && (marked || !found.Empty)
	r.target.InUse = r.folder.InUse
	p.register(ctx)
	return found.Listing, nil
}

// register reports the folder at hand, if the cluster does not know it yet.
func (p *reports) register(ctx context.Context) {
	if p.own() != nil {
		return
	}
	store := p.schedule
	store.ID = p.id
	if err := p.server.ReportBackupStore(ctx, store); err == nil { // otherwise the report after the backup fails too, and says why
		p.known = append(p.known, store)
	}
}

// ids returns the IDs under which the cluster knows a folder of that name.
func (p *reports) ids() (ids []string) {
	for _, s := range p.known {
		ids = append(ids, s.ID)
	}
	return ids
}

// lacksDisk reports whether found has taken the place of a folder that the cluster knows, as a mount point does
// without its disk.
func (p *reports) lacksDisk(found backupstore.Identity) bool {
	return slices.ContainsFunc(p.known, func(s client.BackupStore) bool {
		if found.Empty {
			hadFiles := s.ID != backupstore.NoID || !s.Saved.IsZero() // a folder is reported before its first backup
			return hadFiles
		}
		return s.ID == found.ID && isHidden(s)
	})
}

// saveDirectoryOnly is [saver.run] for a backup of the directory in a folder. It reports nothing about that folder,
// because the backup has no people.
func (s *saver) saveDirectoryOnly(ctx context.Context, server *client.Client) (*description, error) {
	folder, err := backupstore.ParseFolder(s.target.String())
	if err != nil {
		return nil, err
	}
	p, err := (&series{saver: s}).loadReports(ctx, server, folder.String())
	if err != nil {
		return nil, err
	}
	found, err := folder.Identify(ctx, p.ids())
	if err == nil && p.lacksDisk(found) { // a save does not need the right to list
		return nil, cli.WithHint(notMountedError(p.schedule.Name), untouched)
	}
	return s.run(ctx, server)
}

// own returns the report on the folder at hand, or nil.
func (p *reports) own() *client.BackupStore {
	if i := slices.IndexFunc(p.known, func(s client.BackupStore) bool { return s.ID == p.id }); i >= 0 {
		return &p.known[i]
	}
	return nil
}

// isCurrent reports whether the cluster still has a loop's last report.
func (p *reports) isCurrent() bool {
	s := p.own()
	return s != nil && s.Failure == "" && s.EverySec > 0 && !s.Saved.IsZero()
}

// hasAudit reports whether the node's report on the folder, if there is one, has the current warnings about the audit
// logs. A node keeps them only in memory, so they must be sent again after its restart.
func (p *reports) hasAudit(audit *auditState) bool {
	s := p.own()
	if s == nil {
		return true
	}
	return slices.Equal(s.OnlyLogs, audit.onlyHere) && s.AuditGap == audit.gap && s.AuditNearlyFull == audit.nearlyFull
}

// stuckFile names a file that the command cannot read, or may not delete.
func stuckFile(t *backupstore.Thinned) string {
	if t.Unreadable != nil {
		return cli.ErrorText(t.Unreadable)
	} else if errors.Is(t.Undeleted, fs.ErrPermission) {
		return cli.ErrorText(t.Undeleted)
	}
	return ""
}

// isGuest reports whether this command has no maximum age, but saves to a folder that a job with --max-age maintains,
// as a manual backup does. s is the report on that folder. A guest must not overwrite the job's schedule or status.
func (p *reports) isGuest(s *client.BackupStore) bool {
	return p.schedule.MaxAgeSec == 0 && s.MaxAgeSec > 0
}

// fail tells the cluster why saving to the folder has failed. If the folder is not identified yet, fail takes the last
// used one with that name that is not hidden beneath a mount point. A command that saves into another job's folder (see
// [reports.isGuest]) reports only a disk that is not mounted.
func (p *reports) fail(ctx context.Context, why string) {
	s := p.own()
	if p.id == "" {
		slices.SortFunc(p.known, func(a, b client.BackupStore) int { return b.Saved.Compare(a.Saved) })
		if i := slices.IndexFunc(p.known, func(s client.BackupStore) bool { return !isHidden(s) }); i >= 0 {
			s = &p.known[i]
		}
	}
	if s != nil && s.Failure != why && (isNotMounted(why) || !p.isGuest(s)) {
		s.Failure = why
		_ = p.server.ReportBackupStore(ctx, *s) // without it, the cluster still notices that no backup comes
	}
}

// refuseFolder returns a usage error about a folder.
// Nobody reads the output of a timer, so it also tries to tell the cluster.
func (r *series) refuseFolder(ctx context.Context, dialer *connect.Dialer, name string, why error) error {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	_ = r.withNodes(ctx, *dialer, func() error {
		p, err := r.loadReports(ctx, r.nodes.server(), name)
		p.fail(ctx, why.Error())
		return err
	})
	return cli.UsageError(why)
}

// saved sends the cluster the report on the folder after the backup a, for health and for receipts of erasures.
// contents describes the backups that are left, and is nil if the folder was not read. A command that saves into
// another job's folder (see [reports.isGuest]) updates only the contents, so that it cannot hide that the job fails.
func (p *reports) saved(
	ctx context.Context, a *backup.Archive, contents *backupstore.Thinned, audit *auditState,
) error {
	s := client.BackupStore{ID: p.id, Name: p.schedule.Name}
	if known := p.own(); known != nil {
		s = *known
	}
	if !p.isGuest(&s) {
		s.MaxAgeSec = p.schedule.MaxAgeSec
		s.EverySec = p.schedule.EverySec
		s.Saved = describe(a).Time
		s.By = ""
		s.OnlyLogs = audit.onlyHere
		s.AuditGap = audit.gap
		s.AuditNearlyFull = audit.nearlyFull
		s.Failure = ""
		if audit.failure != nil {
			s.Failure = audit.failure.Error()
		}
	}
	if t := contents; t != nil {
		rare := !t.Daily // such a timer deletes later than a receipt would say
		if p.isGuest(&s) {
			rare = s.Unbounded // only the job measures how often it runs
		}
		byTimer := s.MaxAgeSec > 0 && s.EverySec == 0
		deletesLate := byTimer && rare
		s.Unbounded = t.Unbounded || deletesLate
		s.Oldest = t.Oldest
		s.UsableFrom = t.Usable.Completed()
		s.UsableEpoch = int(t.Usable.Lowest)
		s.Earlier = t.Earlier
		s.Diverged = t.Diverged
		if p.level.OtherHistoryFiles() {
			s.OtherHistory = t.Other
		}
		s.Stuck = stuckFile(t)
		s.Predecessor = ""
		if t.Predecessor != nil {
			s.Predecessor = t.Predecessor.Fingerprint()
		}
	}
	return p.server.ReportBackupStore(ctx, s)
}

// forgetCommand returns 'backup forget'. It sends a report that is empty except for the folder's name. A report
// without an ID makes the cluster forget all reports with that name.
func forgetCommand(env *cli.Env, dialer *connect.Dialer) *cobra.Command {
	return connect.UseOperatorPort(&cobra.Command{
		Use:   "forget FOLDER",
		Short: "Tell the cluster that a folder of backups is gone",
		Long: `Forget removes what 'backup save' has reported about a folder or an S3 prefix,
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

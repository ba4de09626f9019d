package health

import (
	"slices"

	"cloakroom/internal/healthcode"
)

// endangersRestore reports whether a finding means that the backups may not bring the cluster back.
func endangersRestore(f Finding) bool {
	return f.Is(healthcode.BackupOld, healthcode.BackupFailed, healthcode.BackupMixed, healthcode.LoaderFailed)
}

// WarnsOfBackups reports whether a warning says that saving has stopped, or that a restore could not choose a backup.
func (r *Report) WarnsOfBackups() bool { return slices.ContainsFunc(r.Warnings, endangersRestore) }

// judgeBackups turns those warnings into problems, if the caller has asked for that.
func (c *Cluster) judgeBackups(r *Report) {
	if !c.NeedsBackups {
		return
	}
	for _, f := range r.Warnings {
		if endangersRestore(f) {
			r.addProblem(f)
		}
	}
	r.Warnings = slices.DeleteFunc(r.Warnings, endangersRestore)
	lacksBackup := c.Backup == nil || (c.Restore != nil && c.Backup.Time.Before(c.Restore.Time))
	if lacksBackup && !r.HasProblem(healthcode.BackupOld) {
		r.addProblem(Finding{Code: healthcode.BackupOld.String(), Text: "the cluster has no backup since it was created or restored",
			Action: "start saving, with `up --backup-to` or `cloakroom backup save`"})
	}
}

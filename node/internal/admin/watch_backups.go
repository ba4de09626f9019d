package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/backups"
	"cloakroom/node/internal/stage"
)

const (
	// backupGrace is how long a change may stay without a backup once one is due, if no backup schedule is reported.
	backupGrace = 15 * time.Minute
	// nightlyBackup is the age of the last backup at which the next is due, if no backup schedule is reported.
	nightlyBackup = 26 * time.Hour
	// unusedFolder is the time without a backup after which a folder counts as unused, unless its maximum age is longer.
	unusedFolder = 35 * 24 * time.Hour
)

// backupAge measures how long a backup has lacked a change.
type backupAge struct {
	hash    directory.Digest
	savedAt time.Duration // the last uptime at which that backup was new, or had every change
}

// isOverdue updates age, and reports whether b has lacked a change for too long. every is the interval of the backups, or 0.
func (m *Monitor) isOverdue(age *backupAge, view *directory.View, b *directory.Backup, every time.Duration) bool {
	c := m.cfg.Cluster
	last := cmp.Or(b, &directory.Backup{})
	empty := b == nil && !slices.ContainsFunc(c.Status().Shards, func(s cluster.ShardStatus) bool { return s.Subjects > 0 })
	if age.savedAt == 0 || age.hash != last.Hash || empty || view.Recovery == nil || !c.ChangedSince(last.Indexes) {
		*age = backupAge{hash: last.Hash, savedAt: m.cfg.Uptime()}
	}
	isDue := every > 0 || m.cfg.Now().Sub(time.UnixMilli(last.At)) >= nightlyBackup
	return isDue && m.cfg.Uptime()-age.savedAt > cmp.Or(3*every, backupGrace)
}

// checkOverdue notes if a change has stayed without a backup for too long. every is the shortest reported backup interval, or 0.
func (m *Monitor) checkOverdue(ctx context.Context, view *directory.View, every time.Duration) {
	h, c, last := &m.history, m.cfg.Cluster, *cmp.Or(view.Backup, &directory.Backup{})
	if !m.isOverdue(&h.last, view, view.Backup, every) {
		h.overdue.Store(nil)
		return
	}
	h.overdue.Store(&last.Hash)
	if view.Backup != nil && !last.Overdue && c.Budgets().Leads() {
		ctx, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		last.Overdue = true
		_ = c.Order(ctx, &directory.Command{NoteBackup: &directory.NoteBackup{Backup: last}}) // the next check tries again
	}
}

// backupWarnings lists what is wrong with the backups, and what a restore has left to do.
func (m *Monitor) backupWarnings() (list []cluster.Warning) {
	view, stores := m.cfg.Cluster.Directory(), m.cfg.Backups().Stores().Stores
	for i := range stores {
		for _, w := range slices.Concat(m.folderWarning(view, stores, stores[i]), contentWarnings(&stores[i])) {
			w.Action += onlyCopyCaution(view, w.Action)
			if !slices.Contains(list, w) { // several folders can have the same path
				list = append(list, w)
			}
		}
	}
	last := cmp.Or(view.Backup, &directory.Backup{})
	if overdue := m.history.overdue.Load(); last.Overdue || overdue != nil && *overdue == last.Hash {
		text := "the last backup is from " + dates.Stamp(time.UnixMilli(last.At)) + ", and lacks later changes"
		if view.Backup == nil {
			text = "the cluster has people, and no backup"
		}
		list = append(list, cluster.Warning{Kind: healthcode.BackupOld.String(), Text: text,
			Action: "take one with `cloakroom backup save`; if `up` or a timer should have, its log says why it has not"})
	}
	list = append(list, m.loadOverdueWarning(view)...)
	if names := backups.OldTokens(view, stores); len(names) > 0 {
		list = append(list, cluster.Warning{Kind: healthcode.OldTokens.String(),
			Text:   "these tokens from before the restore still work: " + strings.Join(names, ", "),
			Action: "give the application its new app.token, then run `cloakroom principals revoke " + strings.Join(names, " ") + "` with the new access.token"})
	}
	return list
}

// savingHasStopped reports whether a backup is overdue, or saving to a folder has failed.
func (m *Monitor) savingHasStopped() bool {
	return m.cfg.Stage.Get() == stage.Ready &&
		slices.ContainsFunc(m.backupWarnings(), func(w cluster.Warning) bool {
			return healthcode.Matches(w.Kind, healthcode.BackupOld, healthcode.BackupFailed)
		})
}

// folderWarning warns if nothing saves to the folder s any more. It never advises deleting the backups at a path that is in use.
func (m *Monitor) folderWarning(view *directory.View, all []sysapi.BackupStore, s sysapi.BackupStore) []cluster.Warning {
	abandoned := sysapi.HasFailureCode(s.Failure, sysapi.FailureAbandoned)
	hidden := sysapi.HasFailureCode(s.Failure, sysapi.FailureHidden)
	replaced := slices.ContainsFunc(all, func(o sysapi.BackupStore) bool { return replaces(&o, &s) })
	loaded := view.LoadsBackups() && view.Loader.Folder == s.Name
	inUse := loaded || m.cfg.BackupTo == s.Name
	if abandoned && inUse && !replaced {
		return nil // `up` has returned to the path, and its first backup is under way
	}
	forget := "; if that folder is no longer used, delete its backups and run `cloakroom backup forget " + shellWord(s.Name) + "`"
	if inUse || replaced {
		forget = ""
	}
	list := stoppedWarning(view, s, forget, m.cfg.Now())
	unmounted := sysapi.HasFailureCode(s.Failure, sysapi.FailureNotMounted)
	if len(list) == 0 || !replaced || hidden || unmounted {
		return list
	}
	return []cluster.Warning{{
		Kind: list[0].Kind,
		Text: "backups no longer go to a second folder at " + s.Name + ", on an earlier disk or another machine, and receipts still count it",
		Action: "keep the backups that are being saved to that path; once the second folder is gone or empty, run `cloakroom backup forget " +
			shellWord(s.Name) + "`, and the next backup reports the folder in use again",
	}}
}

// replaces reports whether a job has saved to another folder at the path of old, since the last backup in old.
func replaces(s, old *sysapi.BackupStore) bool {
	left := sysapi.HasFailureCode(s.Failure, sysapi.FailureAbandoned) || sysapi.HasFailureCode(s.Failure, sysapi.FailureHidden)
	return s.Name == old.Name && s.Saved.After(old.Saved) && !left
}

// stoppedWarning says why nothing saves to a folder any more. forget ends the advice, and may be empty.
func stoppedWarning(view *directory.View, s sysapi.BackupStore, forget string, now time.Time) []cluster.Warning {
	w := cluster.Warning{Kind: healthcode.BackupFailed.String()}
	silence := now.Sub(s.Saved)
	switch p := view.PrincipalNamed(s.By); {
	case sysapi.HasFailureCode(s.Failure, sysapi.FailureAbandoned):
		w.Kind = healthcode.BackupLeft.String()
		w.Text = "`up` no longer saves to " + s.Name + ", so nothing deletes its backups, and erased people stay in them"
		w.Action = strings.TrimPrefix(forget, "; ")
	case sysapi.HasFailureCode(s.Failure, sysapi.FailureHidden):
		w.Kind = healthcode.BackupLeft.String()
		w.Text = "backups lie hidden beneath the mount point of " + s.Name + ", so nothing deletes them, and erased people stay in them"
		w.Action = "unmount the disk, delete the files that then appear in that folder, mount it again, and run `cloakroom backup forget " + shellWord(s.Name) + "`"
	case p != nil && principalState(p, now.Unix()) != "live":
		w.Text = fmt.Sprintf("backups to %s have stopped, because their principal %s is %s", s.Name, p.Name, principalState(p, now.Unix()))
		w.Action = "give the job a new token with the action backup, and restart it; for `up`, delete backup.token and restart the node" + forget
	case sysapi.HasFailureCode(s.Failure, sysapi.FailureNotMounted):
		w.Text = "a job has found " + s.Name + " without its earlier backups, so its disk may not be mounted"
		w.Action = "mount the disk, and the next backup ends this warning; only if you have emptied or replaced the folder on purpose, run `cloakroom backup forget " + shellWord(s.Name) + "`"
	case s.Failure != "":
		w.Text = fmt.Sprintf("the last backup to %s has failed (%s)", s.Name, s.Failure)
		w.Action = "remove the cause, and the next backup ends this warning" + forget
	case view.Restore != nil && s.Unbounded && s.EverySec == 0 && s.Saved.UnixMilli() < view.Restore.At:
		w.Kind = healthcode.BackupLeft.String()
		w.Text = "nothing has been saved to " + s.Name + " since the restore, so nothing deletes its backups"
		w.Action = "if this is a copy and the original still runs, leave that folder alone; otherwise save there again, as before the restore" + forget
	case s.Saved.IsZero(), silence <= directory.SaverSilence, s.EverySec == 0 && silence <= max(unusedFolder, time.Duration(s.MaxAgeSec)*time.Second):
		return nil
	default:
		w.Text = "nothing has been saved to " + s.Name + " since " + dates.Stamp(s.Saved) + ", so nothing deletes its backups"
		w.Action = "start the job that saves there" + forget
		if s.EverySec == 0 {
			w.Kind = healthcode.BackupLeft.String()
		}
	}
	return []cluster.Warning{w}
}

// contentWarnings warns of the backups in a folder about which only the operator can decide.
func contentWarnings(s *sysapi.BackupStore) (list []cluster.Warning) {
	expire := "`cloakroom backup save " + shellWord(s.Name) + " --expire-old-backups`"
	if s.Predecessor != "" {
		list = append(list, cluster.Warning{Kind: healthcode.BackupMixed.String(),
			Text: "this cluster began empty beside the backups of another in " + s.Name + ", so its data disk may be lost or not mounted",
			Action: "stop this node, and mount the disk or run `cloakroom up NEW-FOLDER --restore " + shellWord(s.Name) +
				" --share-file SHARE --backup-to " + shellWord(s.Name) + "`, with the share of the lost cluster; if you meant to begin anew, move the older backups to another folder"})
	}
	if s.Diverged > 0 {
		list = append(list, cluster.Warning{Kind: healthcode.BackupMixed.String(),
			Text: fmt.Sprintf("%s has %d backups of another history, from a copy of a node, a rehearsal, or before a recovery or a rollback, so a restore cannot choose", s.Name, s.Diverged),
			Action: "if this node's disk went back to an earlier state, it may serve erased people: keep those backups, stop the node, and restore " + otherHistory(s) +
				"; only if they are a copy's, stop the copy, and tell the real cluster to keep its own history, with " + expire})
	}
	if s.Earlier > 0 {
		list = append(list, cluster.Warning{Kind: healthcode.BackupLeft.String(),
			Text:   fmt.Sprintf("%s keeps %d backups from before a restore or a loss, because they may have the only copy of some people", s.Name, s.Earlier),
			Action: "once nobody is missing, let them be deleted in their turn with " + expire})
	}
	return list
}

// otherHistory names the backups that restore the other history in a folder.
func otherHistory(s *sysapi.BackupStore) string {
	if len(s.OtherHistory) == 0 { // another node has the report
		return "the history that ended first, whose files `cloakroom backup verify " + shellWord(s.Name) + "` lists"
	}
	var paths []string
	for _, name := range s.OtherHistory {
		paths = append(paths, shellWord(s.Name+name))
	}
	return strings.Join(paths, " together with ")
}

// localFolderWarnings warns of what a job has reported to this node alone.
func (m *Monitor) localFolderWarnings() (list []cluster.Warning) {
	for _, s := range m.cfg.Backups().Stores().Stores {
		if s.Stuck != "" {
			list = append(list, cluster.Warning{Kind: healthcode.BackupLeft.String(),
				Text:   "a file in " + s.Name + " is never deleted, so erased people stay in it (" + s.Stuck + ")",
				Action: "delete that file, or give it to the user who saves there; the next backup ends this warning"})
		}
		if len(s.OnlyLogs) > 0 {
			list = append(list, cluster.Warning{Kind: healthcode.BackupLeft.String(),
				Text:   "only " + s.Name + " has some audit files of " + strings.Join(s.OnlyLogs, ", ") + ", so queries lack them, and the folder may keep them for only 30 days",
				Action: "take them out with `cloakroom backup verify " + shellWord(s.Name) + " --share-file SHARE --audit-out logs`, and put them back as \"Put audit files back\" in docs/operate/backups-audit-logs.md says; find out who deleted them, and if it was logrotate, let it keep them for 30 days"})
		}
		if s.AuditGap != "" {
			list = append(list, cluster.Warning{Kind: healthcode.BackupLeft.String(), Text: s.Name + " lacks audit entries of " + s.AuditGap,
				Action: "let the node read every file of its log, in plain text, gzip or bzip2; the next backup ends this warning"})
		}
		if s.AuditNearlyFull {
			list = append(list, cluster.Warning{Kind: healthcode.AuditLimit.String(),
				Text:   "the audit logs need over 80% of the room that " + s.Name + " has for them",
				Action: "give that disk more room: see \"Make room for the saved log\" in docs/operate/backups-audit-logs.md"})
		}
	}
	return list
}

// shellWord quotes what a caller has reported, for a command that an operator pastes.
func shellWord(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }

package admin

import (
	"cmp"
	"path"
	"strings"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/healthcode"
)

// checkLoadOverdue notes if the backup that the cluster would load has lacked a change for too long. every applies unless
// the loader's folder has reported an interval of its own.
func (m *Monitor) checkLoadOverdue(view *directory.View, every time.Duration) {
	var overdue *directory.Digest
	if view.LoaderIsMember() {
		for _, s := range view.BackupStores {
			if path.Clean(s.Name) == path.Clean(view.Loader.Folder) {
				every = time.Duration(s.EverySec) * time.Second
			}
		}
		if m.isOverdue(&m.history.loadable, view, view.Loader.Backup, every) {
			overdue = new(m.history.loadable.hash)
		}
	}
	m.history.loadOverdue.Store(overdue)
}

// loadOverdueWarning warns if the backup that the cluster would load is overdue, and a newer one was saved elsewhere.
func (m *Monitor) loadOverdueWarning(view *directory.View) []cluster.Warning {
	overdue := m.history.loadOverdue.Load()
	if overdue == nil || !view.LoaderIsMember() || view.Backup == nil {
		return nil
	}
	l := view.Loader
	loadable := cmp.Or(l.Backup, &directory.Backup{})
	if loadable.Hash != *overdue || loadable.Hash == view.Backup.Hash {
		return nil
	}
	text := l.Node + " has no backup to load if all nodes stop"
	if l.Backup != nil {
		text = "if all nodes stop, " + l.Node + " loads the backup of " + dates.Stamp(time.UnixMilli(loadable.At)) + ", which lacks later changes"
	}
	return []cluster.Warning{{Kind: healthcode.BackupOld.String(), Text: text + "; newer backups have gone to another folder",
		Action: "save one where that node looks, with `cloakroom backup save " + shellWord(l.Folder) + "` on its machine, and start the job that saves there"}}
}

// onlyCopyCaution returns what must follow an action that gives up a folder of backups, if lost shards are loaded from backups.
func onlyCopyCaution(view *directory.View, action string) string {
	if !view.LoadsBackups() || !strings.Contains(action, "backup forget") {
		return ""
	}
	return "; but people are only in memory, so to delete or forget backups may give up their only copy: " +
		"first see that every shard serves, and that " + view.Loader.Folder + " has a new backup"
}

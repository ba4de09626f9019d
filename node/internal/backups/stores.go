package backups

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// ReportStore records or removes the report on a folder of backups.
func (s *Saver) ReportStore(ctx context.Context, report sysapi.BackupStore) error {
	view := s.Node.Cluster.Directory()
	var names []string
	for _, known := range view.BackupStores {
		names = append(names, known.Name)
	}
	if l := view.Loader; l != nil && l.Backup != nil && !slices.Contains(names, l.Folder) { // a job may know it by another path
		names = append(names, l.Folder)
	}
	if report.ID == "" && !slices.Contains(names, report.Name) {
		return cloakroom.Because(cloakroom.ErrState,
			fmt.Sprintf("the cluster knows only these folders of backups: %q", names))
	}
	report.Failure = truncate(report.Failure)
	report.Stuck = truncate(report.Stuck)
	report.AuditGap = truncate(report.AuditGap)
	report.OnlyLogs = report.OnlyLogs[:min(len(report.OnlyLogs), 8)]
	report.OnlyLogs = slices.DeleteFunc(report.OnlyLogs, func(name string) bool { return !cloakroom.ValidName(name) })
	report.OtherHistory = report.OtherHistory[:min(len(report.OtherHistory), 2)]
	for i, name := range report.OtherHistory {
		report.OtherHistory[i] = truncate(name)
	}
	store := directory.BackupStore{
		ID:          report.ID,
		Name:        report.Name,
		MaxAgeSec:   report.MaxAgeSec,
		EverySec:    report.EverySec,
		Oldest:      report.Oldest,
		Unbounded:   report.Unbounded,
		Saved:       max(report.Saved.UnixMilli(), 0),
		By:          report.By,
		Failure:     report.Failure,
		Earlier:     report.Earlier,
		Diverged:    report.Diverged,
		Predecessor: report.Predecessor,
	}
	err := s.Node.Cluster.Order(ctx, &directory.Command{PutBackupStore: &store})
	if err == nil {
		s.reports.Store([2]string{report.ID, report.Name}, report)
	}
	return err
}

// truncate cuts a text of a report to the length that the directory allows, and drops invalid UTF-8.
func truncate(text string) string {
	return strings.ToValidUTF8(text[:min(len(text), directory.MaxFailureBytes)], "")
}

// Stores returns the reports in the directory. It adds what only this node remembers, unless another node has received
// a newer report since.
func (s *Saver) Stores() sysapi.BackupStores {
	view := s.Node.Cluster.Directory()
	list := sysapi.BackupStores{Level: view.Settings.Level}
	for _, store := range view.BackupStores {
		stored, _ := s.reports.Load([2]string{store.ID, store.Name})
		r, _ := stored.(sysapi.BackupStore)
		if !slices.Equal(r.Oldest, store.Oldest) {
			r = sysapi.BackupStore{}
		}
		r.ID = store.ID
		r.Name = store.Name
		r.MaxAgeSec = store.MaxAgeSec
		r.EverySec = store.EverySec
		r.Oldest = store.Oldest
		r.Unbounded = store.Unbounded
		r.By = store.By
		r.Failure = store.Failure
		r.Earlier = store.Earlier
		r.Diverged = store.Diverged
		r.Predecessor = store.Predecessor
		if store.Saved > max(r.Saved.UnixMilli(), 0) {
			r.Stuck = ""
			r.OnlyLogs = nil
			r.AuditGap = ""
			r.AuditNearlyFull = false
			r.OtherHistory = nil
		}
		if store.Saved > 0 {
			r.Saved = time.UnixMilli(store.Saved).UTC()
		}
		list.Stores = append(list.Stores, r)
	}
	return list
}

// OldestUsable returns [sysapi.BackupStatus.OldestBackup].
func (s *Saver) OldestUsable() (oldest time.Time) {
	lowest, _ := s.Keys.Keyring().Epochs()
	for _, r := range s.Stores().Stores {
		if r.UsableEpoch >= int(lowest) && (oldest.IsZero() || r.UsableFrom.Before(oldest)) {
			oldest = r.UsableFrom
		}
	}
	return oldest
}

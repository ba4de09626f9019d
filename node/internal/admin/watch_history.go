package admin

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/healthcode"
	"cloakroom/node/internal/stage"
)

// history holds what is known about the backups and the audit log, both of which a revert needs.
type history struct {
	overdue atomic.Pointer[directory.Digest] // the hash of the last backup, once the next is late
	audit   atomic.Pointer[cluster.Warning]

	// loadOverdue is overdue for the backup that the cluster would load.
	loadOverdue atomic.Pointer[directory.Digest]

	last, loadable backupAge // only checkHistory uses these
}

func (m *Monitor) historyWarnings() (list []cluster.Warning) {
	if m.cfg.Stage.Get() == stage.Ready && m.cfg.Cluster.Budgets().Leads() { // only the directory's leader warns, to avoid duplicates
		list = m.backupWarnings()
	}
	if m.cfg.Stage.Get() == stage.Ready {
		list = append(list, m.localFolderWarnings()...)
	}
	if w := m.history.audit.Load(); w != nil {
		list = append(list, *w)
	}
	return list
}

// checkHistory updates the warnings. free is the free space on the node's disk.
func (m *Monitor) checkHistory(ctx context.Context, free uint64) {
	if m.cfg.Stage.Get() != stage.Ready {
		return
	}
	view := m.cfg.Cluster.Directory()
	var every, maxAge time.Duration
	for _, s := range view.BackupStores {
		maxAge = max(maxAge, time.Duration(s.MaxAgeSec)*time.Second)
		if d := time.Duration(s.EverySec) * time.Second; d > 0 {
			every = min(cmp.Or(every, d), d)
		}
	}
	m.checkOverdue(ctx, view, every)
	m.checkLoadOverdue(view, every)
	var w *cluster.Warning
	if text := m.cfg.Audit.NearLimit(free, maxAge); text != "" {
		w = &cluster.Warning{Kind: healthcode.AuditLimit.String(), Text: "the audit log of " + m.cfg.Name + " " + text,
			Action: "give it more room, or copy its oldest files elsewhere and let audit.keep delete them: " +
				"see \"Keep the log small\" in docs/govern/audit-disk.md"}
	}
	m.history.audit.Store(w)
}

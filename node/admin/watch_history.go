package admin

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/dates"
	"cloakroom/internal/sysapi"
	"cloakroom/node/stage"
)

const (
	// backupGrace is how long a change may stay without a backup once one is due, if no backup schedule is reported.
	backupGrace = 15 * time.Minute
	// nightlyBackup is the age of the last backup at which the next is due, if no backup schedule is reported.
	nightlyBackup = 26 * time.Hour
)

// history holds the warnings about the backups and the audit log, both of which a revert needs.
type history struct {
	backup, audit atomic.Pointer[cluster.Warning]

	// Only checkHistory uses these.
	last    directory.Digest // hash of the last backup
	savedAt time.Duration    // the last uptime at which that backup was new, or had every change
}

func (m *Monitor) historyWarnings() (list []cluster.Warning) {
	if w := m.history.backup.Load(); w != nil && m.cfg.Cluster.Budgets().Leads() { // only the directory's leader warns, to avoid duplicates
		list = append(list, *w)
	}
	if w := m.history.audit.Load(); w != nil {
		list = append(list, *w)
	}
	return list
}

// checkHistory updates the warnings. free is the free space on the node's disk.
func (m *Monitor) checkHistory(free uint64) {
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
	m.history.backup.Store(m.overdueBackup(view, every))
	var w *cluster.Warning
	if text := m.cfg.Audit.NearLimit(free, maxAge); text != "" {
		w = &cluster.Warning{Kind: sysapi.WarnAuditLimit, Text: "the audit log of " + m.cfg.Name + " " + text,
			Action: "archive its oldest files, or give it more room: see \"Keep the log small\" in docs/govern/audit.md"}
	}
	m.history.audit.Store(w)
}

// overdueBackup warns if a change has stayed without a backup for too long. every is the shortest reported backup interval, or 0.
func (m *Monitor) overdueBackup(view *directory.View, every time.Duration) *cluster.Warning {
	h, c, last := &m.history, m.cfg.Cluster, cmp.Or(view.Backup, &directory.Backup{})
	empty := view.Backup == nil && !slices.ContainsFunc(c.Status().Shards, func(s cluster.ShardStatus) bool { return s.Subjects > 0 })
	if h.savedAt == 0 || h.last != last.Hash || empty || view.Recovery == nil || !c.ChangedSince(last.Indexes) {
		h.last, h.savedAt = last.Hash, m.cfg.Uptime()
	}
	at := time.UnixMilli(last.At)
	if m.cfg.Uptime()-h.savedAt <= cmp.Or(3*every, backupGrace) || every == 0 && m.cfg.Now().Sub(at) < nightlyBackup {
		return nil
	}
	text := "the last backup is from " + dates.Stamp(at) + ", and lacks later changes"
	if view.Backup == nil {
		text = "the cluster has people, and no backup"
	}
	return &cluster.Warning{Kind: sysapi.WarnBackup, Text: text, Action: "take one with `cloakroom backup save`; if `up` or a timer should have, its log says why it has not"}
}

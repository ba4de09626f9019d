package audittrail

import (
	"cmp"
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// backupActions returns the actions that saving a backup writes to the log.
func backupActions() []string {
	return []string{sysapi.BackupsTake.Name, sysapi.BackupsNote.Name, sysapi.BackupsReport.Name, sysapi.BackupsTakeAudit.Name, sysapi.BackupsReturnAudit.Name}
}

// Files lists the files of all logs, with those that nodes keep of removed nodes.
func (t *Trail) Files(ctx context.Context) (list sysapi.AuditFileList) {
	list.Node, list.Retired = t.cfg.Node, map[string][]string{}
	for _, n := range t.cluster.Directory().Nodes {
		if n.State == directory.Removed || n.LastIncarnation() == "" {
			continue
		}
		list.Members = append(list.Members, n.Name)
		for logs := []string{""}; len(logs) > 0; logs = logs[1:] {
			a, err := &response{}, errors.New(sysapi.GapDown)
			if n.Name == t.cfg.Node || t.cluster.Alive(n.Name) {
				a, err = t.export(ctx, request{Export: &sysapi.AuditExport{Node: n.Name}, Removed: logs[0], Describe: true, Partial: true})
			}
			if err == nil && len(a.Piece.Files) > 0 {
				err = errors.New("it runs an older release, or keeps its log in memory")
			}
			if err != nil {
				list.Gaps = append(list.Gaps, n.Name+": "+err.Error())
				continue
			}
			for _, fault := range a.Faults {
				list.Gaps, list.Unreadable = append(list.Gaps, n.Name+": "+fault), list.Unreadable+1
			}
			if len(a.Retired) > 0 {
				list.Retired[n.Name] = a.Retired
			}
			for _, f := range a.Files {
				list.Files = append(list.Files, sysapi.AuditFile{Node: n.Name, Removed: logs[0], Handle: f.Handle, First: f.First, Start: f.Start, Size: f.Size, Needed: f.Needed})
			}
			if logs[0] == "" && a.Unused {
				list.Members = list.Members[:len(list.Members)-1]
			}
			if logs[0] == "" {
				logs = append(logs, a.Removed...)
			}
		}
	}
	return list
}

// ReadFile returns up to 4 MiB of a file from [Trail.Files]. It does not check permissions.
func (t *Trail) ReadFile(ctx context.Context, f *sysapi.AuditFile, offset int64) ([]byte, error) {
	if f.Handle == "" || f.Removed != "" && !cloakroom.ValidName(f.Removed) {
		return nil, cloakroom.ErrMalformed
	}
	a, err := t.export(ctx, request{Export: &sysapi.AuditExport{Node: f.Node, File: f.Handle, Offset: offset}, Removed: f.Removed})
	if err != nil {
		return nil, err
	}
	return a.Piece.Data, nil
}

// EndRestoredLogs records, at the end of the restored log of each former member, which time the backups lack. It can be repeated.
func (t *Trail) EndRestoredLogs() (err error) {
	view := t.cluster.Directory()
	former := slices.DeleteFunc(t.removedLogs(), func(node string) bool {
		n, _ := view.Node(node)
		return view.Restore == nil || n.Name != t.cfg.Node && n.Removed != view.Lineage.Epoch
	})
	for _, node := range former {
		files := audit.FileSet{Dir: RemovedDir(t.cfg.File, node)}
		line := files.LossLine(time.UnixMilli(view.Restore.At), func(last audit.Head) time.Time {
			// If the last entry is the last that the node has reported, the node was idle until shortly before the backup.
			// One of several nodes may instead have died, with entries that it had not reported yet.
			heads := slices.DeleteFunc(slices.Clone(t.cluster.AuditHeads()), func(h directory.AuditHead) bool { return h.Node != node || h.Incarnation == t.cluster.Incarnation() })
			if len(former) > 1 || len(heads) == 0 || heads[len(heads)-1].Hash != last.Hash {
				return time.Time{}
			}
			return time.UnixMilli(view.Restore.Known).Add(-afterAnchor)
		})
		if line != nil {
			err = cmp.Or(err, disk.Replace(disk.OS(), filepath.Join(files.Dir, audit.LossFile(time.UnixMilli(view.Restore.At))), line))
		}
	}
	return err
}

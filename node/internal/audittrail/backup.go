package audittrail

import (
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
	return []string{
		sysapi.BackupsTake.Name,
		sysapi.BackupsNote.Name,
		sysapi.BackupsReport.Name,
		sysapi.BackupsTakeAudit.Name,
		sysapi.BackupsReturnAudit.Name,
		sysapi.BackupsRewrapAudit.Name,
	}
}

// Files lists the files of all logs, with those that nodes keep of removed nodes.
func (t *Trail) Files(ctx context.Context) sysapi.AuditFileList {
	list := t.newFileList()
	for _, node := range t.Nodes() {
		for _, removed := range t.addMember(ctx, &list, node) {
			t.addFiles(ctx, &list, node, request{Removed: removed})
		}
	}
	return list
}

// newFileList returns a list without files. It has the directory's records of the hash chains that are still written,
// and of those that were trimmed.
func (t *Trail) newFileList() sysapi.AuditFileList {
	list := sysapi.AuditFileList{Node: t.cfg.Node, Retired: map[string][]string{}}
	for _, chain := range t.Heads().Chains {
		if chain.IsOpen() || !chain.KeptSince.IsZero() {
			list.Chains = append(list.Chains, chain)
		}
	}
	return list
}

// addMember adds a member and its own log to a list, and returns the removed nodes whose logs it keeps.
func (t *Trail) addMember(ctx context.Context, list *sysapi.AuditFileList, node string) (removed []string) {
	own := t.addFiles(ctx, list, node, request{})
	if !own.Unused {
		list.Members = append(list.Members, node)
	}
	return own.Removed
}

// addFiles adds a node's own log to a list, or its copy of a removed node's. After a failure, the result is empty.
func (t *Trail) addFiles(ctx context.Context, list *sysapi.AuditFileList, node string, req request) *response {
	a, err := t.describe(ctx, node, req)
	if err != nil {
		list.Gaps = append(list.Gaps, node+": "+err.Error())
		return &response{}
	}
	for _, fault := range a.Faults {
		list.Gaps = append(list.Gaps, node+": "+fault)
		list.Unreadable++
	}
	if len(a.Retired) > 0 {
		list.Retired[node] = a.Retired
	}
	for _, f := range a.Files {
		list.Files = append(list.Files, sysapi.AuditFile{
			Node:    node,
			Removed: req.Removed,
			Handle:  f.Handle,
			First:   f.First,
			Start:   f.Start,
			Size:    f.Size,
			Needed:  f.Needed,
		})
	}
	return a
}

var errUndescribed = errors.New("it keeps its log in memory")

// describe asks a node for the files of one log. With errUndescribed, the response has only their handles.
func (t *Trail) describe(ctx context.Context, node string, req request) (*response, error) {
	if node != t.cfg.Node && !t.cluster.Alive(node) {
		return nil, errors.New(sysapi.GapDown)
	}
	req.Export = &sysapi.AuditExport{Node: node}
	req.Describe = true
	req.Partial = true
	a, err := t.export(ctx, req)
	if err == nil && len(a.Piece.Files) > 0 {
		return a, errUndescribed
	}
	return a, err
}

// ReadFile returns up to 4 MiB of a file from [Trail.Files]. It does not check permissions.
func (t *Trail) ReadFile(ctx context.Context, f *sysapi.AuditFile, offset int64) ([]byte, error) {
	validLog := f.Removed == "" || cloakroom.ValidName(f.Removed)
	if f.Handle == "" || !validLog {
		return nil, cloakroom.ErrMalformed
	}
	want := &sysapi.AuditExport{Node: f.Node, File: f.Handle, Offset: offset}
	a, err := t.export(ctx, request{Export: want, Removed: f.Removed})
	if err != nil {
		return nil, err
	}
	return a.Piece.Data, nil
}

// EndRestoredLogs records, at the end of the restored log of each former member, which time the backups lack.
// It can be repeated.
func (t *Trail) EndRestoredLogs() error {
	view := t.cluster.Directory()
	if view.Restore == nil {
		return nil
	}
	former := slices.DeleteFunc(t.removedLogs(), func(node string) bool {
		n, _ := view.Node(node)
		return n.Name != t.cfg.Node && n.Removed != view.Lineage.Epoch
	})
	restored := time.UnixMilli(view.Restore.At)
	var failures []error
	for _, node := range former {
		files := audit.FileSet{Dir: RemovedDir(t.cfg.File, node)}
		end := files.Last()
		if t.endsBeforeSaved(node, end) {
			continue
		}
		if err := t.noteSaved(t.ctx, node, end); err != nil { // that must not stop the restore of the people
			t.cfg.Logger.Warn("'audit verify' cannot prove the last entries of a restored log", "error", err)
		}
		line := files.LossLine(restored, func(last audit.Head) time.Time {
			// If the last entry is the last that the node has reported, the node was idle until shortly before the
			// backup. One of several nodes may instead have died, with entries that it had not reported yet.
			if len(former) > 1 || t.formerHead(node).Hash != last.Hash {
				return time.Time{}
			}
			return time.UnixMilli(view.Restore.Known).Add(-audit.AfterAnchor)
		})
		if line != nil {
			path := filepath.Join(files.Dir, audit.LossFile(restored))
			failures = append(failures, disk.Replace(disk.OS(), path, line))
		}
	}
	return errors.Join(failures...)
}

// formerHead returns the last [audit.Head] that another process than this one has reported under a node's name, or the
// zero value.
func (t *Trail) formerHead(node string) directory.AuditHead {
	for _, h := range slices.Backward(t.cluster.AuditHeads()) {
		if h.Node == node && h.Incarnation != t.cluster.Incarnation() {
			return h
		}
	}
	return directory.AuditHead{}
}

package audittrail

import (
	"context"
	"path/filepath"

	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// RemovedDir returns the folder in which a node with that audit file keeps the log of a removed node.
func RemovedDir(auditFile, node string) string {
	return filepath.Join(filepath.Dir(auditFile), removedDir, node)
}

// Walk passes the audit logs of all nodes to visit, piece by piece, and also the logs of removed nodes that
// they keep. Each node's files are numbered from 0. gaps names the nodes that did not give all their files.
// The error is visit's. Walk does not check permissions.
func (t *Trail) Walk(
	ctx context.Context, visit func(node string, file, piece int, data []byte) error,
) (gaps []string, err error) {
	w := &walk{trail: t, visit: visit, files: map[string]int{}}
	for _, n := range t.cluster.Directory().Nodes {
		if n.State == directory.Removed || n.LastIncarnation() == "" {
			continue
		}
		kept, whole := w.log(ctx, n.Name, "")
		for _, removed := range kept {
			_, ok := w.log(ctx, n.Name, removed)
			whole = whole && ok
		}
		if w.err != nil {
			return nil, w.err
		}
		if !whole {
			gaps = append(gaps, n.Name)
		}
	}
	return gaps, ctx.Err()
}

// walk is the state of one call of Walk.
type walk struct {
	trail *Trail
	visit func(node string, file, piece int, data []byte) error
	files map[string]int // number of files so far, by the node that wrote them
	err   error          // from visit
}

// log visits a node's own log, or the log that it keeps of a removed node. kept names the removed nodes whose logs it
// keeps.
func (w *walk) log(ctx context.Context, node, removed string) (kept []string, whole bool) {
	if w.err != nil {
		return nil, false
	}
	ask := func(want sysapi.AuditExport) (*response, bool) {
		want.Node = node
		a, err := w.trail.export(ctx, request{Export: &want, Removed: removed})
		if err != nil {
			w.trail.cfg.Logger.Warn("a backup lacks the audit log of a node", "node", node, "error", err)
		}
		return a, err == nil
	}
	list, ok := ask(sysapi.AuditExport{})
	if !ok {
		return nil, false
	}
	writer := node
	if removed != "" {
		writer = removed
	}
	if len(list.Piece.Files) == 0 && w.files[writer] == 0 {
		// Visit an empty file, so that the log does not seem to be missing.
		w.files[writer]++
		w.err = w.visit(writer, 0, 0, nil)
	}
	for _, handle := range list.Piece.Files {
		want := sysapi.AuditExport{File: handle}
		file := w.files[writer]
		w.files[writer]++
		for piece := 0; w.err == nil; piece++ {
			a, ok := ask(want)
			if !ok {
				return list.Removed, false
			}
			w.err = w.visit(writer, file, piece, a.Piece.Data)
			if !a.Piece.More {
				break
			}
			want.Offset += int64(len(a.Piece.Data))
		}
	}
	return list.Removed, true
}

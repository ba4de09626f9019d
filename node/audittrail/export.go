package audittrail

import (
	"context"
	"slices"
	"strings"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// pieceBytes is how much of a file one call returns.
const pieceBytes = 4 << 20

// memoryFile is the file name under which an export lists a log that is kept in memory.
const memoryFile = "memory"

// Nodes returns the present nodes that have a log.
func (t *Trail) Nodes() (names []string) {
	for _, n := range t.cluster.Directory().Nodes {
		if n.State != directory.Removed && n.LastIncarnation() != "" {
			names = append(names, n.Name)
		}
	}
	return names
}

// Export lists the audit files of any node, or returns a piece of one. It does not check permissions.
func (t *Trail) Export(ctx context.Context, want sysapi.AuditExport) (sysapi.AuditPiece, error) {
	removed := want.Log
	if handle, earlier := strings.CutPrefix(want.File, sysapi.EarlierFile); earlier {
		want.File, removed = handle, want.Node
	}
	a, err := t.export(ctx, request{Export: &want, Removed: removed})
	if err != nil {
		return sysapi.AuditPiece{}, err
	}
	if removed == "" && slices.Contains(a.Removed, want.Node) {
		earlier, err := t.export(ctx, request{Export: &want, Removed: want.Node})
		if err != nil {
			return sysapi.AuditPiece{}, err
		}
		for i, handle := range earlier.Piece.Files {
			a.Piece.Files = slices.Insert(a.Piece.Files, i, sysapi.EarlierFile+handle)
		}
	}
	a.Piece.Kept = a.Removed
	return a.Piece, nil
}

// export asks a node for its own log, or for the one that it keeps of a removed node.
func (t *Trail) export(ctx context.Context, req request) (*response, error) {
	view := t.cluster.Directory()
	if n, there := view.Node(req.Export.Node); !there || n.State == directory.Removed {
		return nil, cloakroom.ErrNoNode
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	req.Within = searchTimeout
	a, err := t.ask(ctx, req.Export.Node, &req)
	switch {
	case err != nil:
		return nil, cloakroom.Because(cloakroom.ErrUnavailable, noAnswer(view))
	case a.Refusal != "":
		return nil, cloakroom.Because(cloakroom.ErrConflict, a.Refusal)
	}
	return a, nil
}

// piece answers an export from this node's log, or from the log that it keeps of a removed node.
func (t *Trail) piece(ctx context.Context, req *request) *response {
	want, files := req.Export, t.files()
	if req.Removed != "" {
		files = audit.FileSet{Dir: RemovedDir(t.cfg.File, req.Removed)}
	}
	var a response
	var err error
	switch p := &a.Piece; {
	case t.cfg.Log.InMemory() && want.File == "":
		p.Files = []string{memoryFile}
	case t.cfg.Log.InMemory():
		p.Data = t.cfg.Log.Recent(nil) // in one piece, because the ring changes between calls
	case t.cfg.File == "":
		a.Refusal = noPath
	case req.Describe:
		a.Files, a.Faults, err = files.List(ctx, backupActions())
		a.Files = slices.DeleteFunc(a.Files, func(f audit.FileInfo) bool { return strings.Contains(f.Handle, ":"+interimEnd) })
		a.Removed, a.Retired = t.removedLogs(), files.Retired()
		a.Unused = t.cfg.Log.Written().Seq == 0 && len(a.Faults) == 0
		if len(a.Faults) > 0 && !req.Partial {
			a.Refusal = a.Faults[0]
		}
	case want.File == "":
		p.Files, err = files.Files(ctx)
		a.Removed = t.removedLogs()
	default:
		p.Data, err = files.Piece(ctx, want.File, want.Offset, pieceBytes)
		p.More = len(p.Data) == pieceBytes
	}
	if err != nil {
		a.Refusal = err.Error()
	}
	return &a
}

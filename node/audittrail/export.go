package audittrail

import (
	"context"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// pieceBytes is how much of a file one call returns.
const pieceBytes = 4 << 20

// memoryFile is the file name under which an export lists a log that is kept in memory.
const memoryFile = "memory"

// Export lists the audit files of any node, or returns a piece of one. It does not check permissions.
func (t *Trail) Export(ctx context.Context, want sysapi.AuditExport) (sysapi.AuditPiece, error) {
	view := t.cluster.Directory()
	if n, there := view.Node(want.Node); !there || n.State == directory.Removed {
		return sysapi.AuditPiece{}, cloakroom.ErrNoNode
	}
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	a, err := t.ask(ctx, want.Node, &request{Export: &want, Within: searchTimeout})
	switch {
	case err != nil:
		return sysapi.AuditPiece{}, cloakroom.Because(cloakroom.ErrUnavailable, noAnswer(view))
	case a.Refusal != "":
		return sysapi.AuditPiece{}, cloakroom.Because(cloakroom.ErrConflict, a.Refusal)
	}
	return a.Piece, nil
}

// piece answers an export from this node's log, or from the log that it keeps of a removed node.
func (t *Trail) piece(ctx context.Context, want *sysapi.AuditExport, removed string) *response {
	files := t.files()
	if removed != "" {
		files = audit.FileSet{Dir: RemovedDir(t.cfg.File, removed)}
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

package audittrail

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// pieceBytes is how much of a file one call returns.
const pieceBytes = 4 << 20

// copiesTimeout is how long an export waits for a node that may have a copy of the log.
const copiesTimeout = 5 * time.Second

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
	if want.File == "" && want.Log == "" {
		return t.listForExport(ctx, want.Node)
	}
	req := request{Export: &want, Removed: want.Log}
	if handle, earlier := strings.CutPrefix(want.File, sysapi.EarlierFile); earlier {
		if !cloakroom.ValidName(want.Node) {
			return sysapi.AuditPiece{}, cloakroom.ErrNoNode
		}
		req.Removed = want.Node
		want.File = handle
		if keeper, file, elsewhere := strings.Cut(handle, "/"); elsewhere {
			want.Node = keeper
			want.File = file
		}
	}
	a, err := t.export(ctx, req)
	if err != nil {
		return sysapi.AuditPiece{}, err
	}
	a.Piece.Kept = a.Removed
	return a.Piece, nil
}

// listForExport lists the files of all nodes that have had a name.
func (t *Trail) listForExport(ctx context.Context, node string) (sysapi.AuditPiece, error) {
	own, err := t.export(ctx, request{Export: &sysapi.AuditExport{Node: node}})
	if errors.Is(err, cloakroom.ErrNoNode) {
		return t.listRemoved(ctx, node)
	}
	if err != nil {
		return sysapi.AuditPiece{}, err
	}
	var handles []string
	if slices.Contains(own.Removed, node) {
		kept, err := t.export(ctx, request{Export: &sysapi.AuditExport{Node: node}, Removed: node})
		if err != nil {
			return sysapi.AuditPiece{}, err
		}
		for _, handle := range kept.Piece.Files {
			handles = append(handles, sysapi.EarlierFile+handle)
		}
	}
	handles = append(handles, own.Piece.Files...)

	began := t.beganAt(ctx, node)
	elsewhere := slices.DeleteFunc(t.copiesOf(ctx, node).Files, func(f sysapi.AuditFile) bool {
		same := func(handle string) bool { return strings.Contains(handle, strings.TrimSuffix(f.ID(), "z")) }
		leftByDrain := !f.Start.Before(began)
		return leftByDrain || slices.ContainsFunc(handles, same)
	})
	return sysapi.AuditPiece{
		Files:         append(earlierHandles(elsewhere), handles...),
		Kept:          own.Removed,
		OnlyInBackups: own.Piece.OnlyInBackups,
	}, nil
}

// listRemoved lists the copies that members keep of a removed node's log. It fails if a member that may have some
// cannot list them, so that an export is never silently incomplete.
func (t *Trail) listRemoved(ctx context.Context, node string) (sysapi.AuditPiece, error) {
	copies := t.copiesOf(ctx, node)
	_, known := t.cluster.Directory().Node(node)
	switch {
	case len(copies.Gaps) > 0 && (known || len(copies.Files) > 0):
		return sysapi.AuditPiece{}, cloakroom.Because(cloakroom.ErrUnavailable,
			"a part of the log may be on "+copies.Gaps[0])
	case len(copies.Files) == 0:
		return sysapi.AuditPiece{}, cloakroom.ErrNoNode
	}
	return sysapi.AuditPiece{Files: earlierHandles(copies.Files)}, nil
}

// copiesOf lists the files that other nodes keep under a name.
func (t *Trail) copiesOf(ctx context.Context, node string) sysapi.AuditFileList {
	list := sysapi.AuditFileList{Retired: map[string][]string{}}
	for _, keeper := range t.Nodes() {
		if keeper == node {
			continue
		}
		soon, cancel := context.WithTimeout(ctx, copiesTimeout)
		own, err := t.describe(soon, keeper, request{})
		if err != nil && !errors.Is(err, errUndescribed) {
			list.Gaps = append(list.Gaps, keeper+": "+err.Error())
		} else if slices.Contains(own.Removed, node) {
			t.addFiles(soon, &list, keeper, request{Removed: node, Interim: true})
		}
		cancel()
	}
	return list
}

// beganAt returns a time that separates a member's log from those of earlier nodes with its name, or the zero time.
func (t *Trail) beganAt(ctx context.Context, node string) time.Time {
	if chain := t.cluster.AuditState().Open(node); chain != nil && chain.Began > 0 {
		return timeOrZero(chain.Began)
	}
	own, err := t.describe(ctx, node, request{})
	switch {
	case err != nil:
		return time.Time{}
	case own.Unused:
		return t.cfg.Now()
	case len(own.Files) > 0 && own.Files[0].First == 1:
		return own.Files[0].Start
	}
	return time.Time{}
}

// earlierHandles returns a handle for the longest copy of each file, oldest first.
func earlierHandles(files []sysapi.AuditFile) (handles []string) {
	longest := map[string]sysapi.AuditFile{}
	keepers := map[string]bool{}
	for _, f := range files {
		keepers[f.Node] = true
		if f.Size > longest[f.ID()].Size {
			longest[f.ID()] = f
		}
	}
	if len(keepers) > 1 { // one node has sorted its files already, without relying on their times
		slices.SortStableFunc(files, func(a, b sysapi.AuditFile) int { return a.Start.Compare(b.Start) })
	}
	for _, f := range files {
		if f == longest[f.ID()] {
			handles = append(handles, sysapi.EarlierFile+f.Node+"/"+f.Handle)
		}
	}
	return handles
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
		return nil, cloakroom.Because(cloakroom.ErrUnavailable, didNotAnswer)
	case a.Refusal != "":
		return nil, cloakroom.Because(cloakroom.ErrConflict, a.Refusal)
	}
	return a, nil
}

// piece answers an export from this node's log, or from the log that it keeps of a removed node.
func (t *Trail) piece(ctx context.Context, req *request) *response {
	want := req.Export
	files := t.files()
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
		a.Files = slices.DeleteFunc(a.Files, func(f audit.FileInfo) bool {
			return !req.Interim && strings.Contains(f.Handle, ":"+interimEnd)
		})
		a.Removed = t.removedLogs()
		a.Retired = files.Retired()
		a.Unused = t.cfg.Log.Written().Seq == 0 && len(a.Faults) == 0
	case want.File == "":
		p.Files, err = files.Files(ctx)
		p.OnlyInBackups = t.cfg.OnlyInBackups()
		a.Removed = t.removedLogs()
	default:
		t.lastExport.Store(exportPosition{req.Removed, want.File, want.Offset})
		p.Data, err = files.Piece(ctx, want.File, want.Offset, pieceBytes)
		p.More = len(p.Data) == pieceBytes
	}
	if err != nil {
		a.Refusal = err.Error()
	}
	return &a
}

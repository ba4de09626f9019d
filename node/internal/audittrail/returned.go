package audittrail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// interimEnd names the file with the gap at the end of a log that is still being returned. Each piece replaces it, so
// it is not saved.
const interimEnd = "audit.log.interim-end"

// StoreReturned adds bytes from the backups to this node's copy of a lost log, and ends the copy with a gap. The caller
// has checked the signature over node, id, from and data. Only those decide where bytes go, so a replay stores nothing.
func (t *Trail) StoreReturned(ctx context.Context, node, id string, from int64, data []byte, last bool) error {
	switch {
	case !t.hasFile() || t.cluster.DiskFault() != nil || !t.hasFree(indexLeavesFree):
		return cloakroom.Because(cloakroom.ErrState,
			fmt.Sprintf("%s needs an audit file on a working disk with %d MiB free", t.cfg.Node, indexLeavesFree>>20))
	case t.originOf(ctx, node, id) != audit.OriginLost:
		return cloakroom.Because(cloakroom.ErrState, "the piece may belong to the log that "+node+" still writes")
	}
	select {
	case t.collecting <- struct{}{}:
		defer func() { <-t.collecting }()
	case <-ctx.Done():
		return cloakroom.ErrOverloaded
	}
	files := audit.FileSet{Dir: RemovedDir(t.cfg.File, node)}
	grown, err := extendCopy(ctx, files, id, from, data)
	if err != nil || !grown {
		return err
	}
	t.noteTime(ctx)
	if err := t.endCopy(files, node, id, last); err != nil || !last {
		return err
	}
	return t.noteSaved(ctx, node, audit.LastIn(data)) // not from the files, which no signature covers
}

// endCopy rewrites the last line of the copy of a lost log. That line says that later entries may be missing.
// id names the file that has grown, and final says that no more will come.
func (t *Trail) endCopy(files audit.FileSet, node, id string, final bool) error {
	path := filepath.Join(files.Dir, interimEnd)
	finalPath := filepath.Join(files.Dir, audit.CopyName(id)+".end")
	if err := errors.Join(os.RemoveAll(path), os.RemoveAll(finalPath)); err != nil {
		return err
	}
	if final {
		path = finalPath
	}
	until := t.servesUntil(t.cfg.Now())
	last := files.Last()
	if t.endsBeforeSaved(node, last) {
		return nil
	}
	if chain := t.cluster.AuditState().Ended(node, last.At.UnixMilli()); chain != nil && chain.Until > 0 {
		until = time.UnixMilli(chain.Until)
	}
	line := files.LossLine(until, func(audit.Head) time.Time { return time.Time{} })
	if line == nil {
		return nil
	}
	return disk.Replace(disk.OS(), path, line)
}

// originOf asks the member with a name, if there is one, for its files, and compares a returned file with them.
// It leaves out the file's time, which no signature covers.
func (t *Trail) originOf(ctx context.Context, node, id string) audit.Origin {
	list := t.newFileList()
	if slices.Contains(t.Nodes(), node) {
		t.addMember(ctx, &list, node)
	}
	if len(list.Gaps) > 0 {
		return audit.OriginUnknown
	}
	same := func(f sysapi.AuditFile) bool { return strings.HasPrefix(f.Handle, strings.TrimSuffix(id, "z")) }
	return audit.OriginOf(audit.BackupFile{Node: node, Own: slices.ContainsFunc(list.Files, same)}, &list)
}

// extendCopy appends those bytes that the copy of a file lacks. It never changes a byte, and leaves no hole.
func extendCopy(ctx context.Context, files audit.FileSet, id string, from int64, data []byte) (grown bool, _ error) {
	path := filepath.Join(files.Dir, audit.CopyName(id))
	list, _, listErr := files.List(ctx, nil)
	for _, f := range list {
		if name, same := strings.CutPrefix(f.Handle, id+":"); same {
			path = filepath.Join(files.Dir, name)
		}
	}
	var size int64
	if info, err := os.Stat(path); err == nil {
		size = info.Size()
	}
	if from > size {
		return false, cloakroom.Because(cloakroom.ErrConflict, "the node lacks the bytes before this piece")
	}
	if listErr != nil {
		return false, listErr
	}
	if err := os.MkdirAll(files.Dir, 0o700); err != nil {
		return false, err
	}
	out, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return false, err
	}
	defer out.Close()
	had := make([]byte, min(size-from, int64(len(data))))
	if _, err := out.ReadAt(had, from); err != nil {
		return false, err
	}
	if !bytes.HasPrefix(data, had) {
		return false, cloakroom.Because(cloakroom.ErrMalformed, "the node's copy has other bytes than this piece")
	}
	n, err := writeAndSync(out, data[len(had):])
	return n > 0, err
}

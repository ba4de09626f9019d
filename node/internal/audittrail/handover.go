package audittrail

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/internal/sysapi"
	"cloakroom/node/audit"
)

// HandOver makes another node copy the audit log of a leaving node, and the logs of removed nodes that
// the leaving node keeps. It copies for about the given time, and the next call continues.
func (t *Trail) HandOver(ctx context.Context, leaving string, within time.Duration) sysapi.AuditHandOver {
	staying, draining := t.receivers(leaving)
	result := t.handOverTo(ctx, staying, leaving, within)
	if isTaken(result) {
		return result
	}
	// A draining node passes the log on when it leaves. If it cannot take the log either, the first reason counts.
	if fallback := t.handOverTo(ctx, draining, leaving, within); isTaken(fallback) {
		return fallback
	}
	return result
}

// isTaken reports whether a node has the log, or is copying it.
func isTaken(result sysapi.AuditHandOver) bool {
	return result.State == sysapi.HandOverDone || result.State == sysapi.HandOverCopying
}

// receivers returns the running nodes that may take the log of a leaving one. The order is fixed, so that all calls
// pick the same node, and reversed because the last name is usually the newest machine. Drained nodes come last, because
// they leave first.
func (t *Trail) receivers(leaving string) (staying, draining []string) {
	view := t.cluster.Directory()
	var drained []string
	for _, n := range slices.Backward(view.Nodes) {
		switch {
		case n.Name == leaving || !t.cluster.Alive(n.Name):
		case !n.Emptying():
			staying = append(staying, n.Name)
		case view.Holds(n.Name) > 0:
			draining = append(draining, n.Name)
		default:
			drained = append(drained, n.Name)
		}
	}
	return staying, append(draining, drained...)
}

// handOverTo is [Trail.HandOver] to the first of the receivers that can take the log.
func (t *Trail) handOverTo(
	ctx context.Context, receivers []string, leaving string, within time.Duration,
) sysapi.AuditHandOver {
	result := sysapi.AuditHandOver{
		State:  sysapi.HandOverSkipped,
		Reason: "no other node has an audit file and can take it",
	}
	down := !t.cluster.Alive(leaving)
	if down {
		result.Reason = leaving + " does not answer"
		within /= 10 // the receiver may spend that time calling it
	}
	for _, receiver := range receivers {
		soon, cancel := context.WithTimeout(ctx, within+time.Second)
		a, err := t.ask(soon, receiver, &request{Collect: leaving, Within: within})
		cancel()
		hasWholeLog := err == nil && a.HandOver.State == sysapi.HandOverDone
		if down && !hasWholeLog {
			continue
		}
		refuses := err == nil && a.Refusal != ""
		if refuses { // the node cannot store a copy
			continue
		}
		switch {
		case err != nil:
			result = sysapi.AuditHandOver{State: sysapi.HandOverCopying, To: receiver}
		case a.HandOver.State == sysapi.HandOverFailed:
			result = a.HandOver
		default:
			return a.HandOver
		}
	}
	return result
}

// collect is the receiving side of [Trail.HandOver]. A node whose own log has ended refuses, even if it has copied
// everything by then, because it may have passed on the logs that it keeps already.
func (t *Trail) collect(ctx context.Context, from string) *response {
	if !t.hasFile() {
		return &response{Refusal: noPath}
	}
	var a *response
	if !t.cfg.Log.Ended() {
		a = t.copyLogs(ctx, from)
	}
	if a == nil || t.cfg.Log.Ended() {
		return &response{Refusal: audit.ErrEnded.Error()}
	}
	return a
}

// copyLogs copies the log of a node, and the logs that it keeps.
func (t *Trail) copyLogs(ctx context.Context, from string) *response {
	a := &response{HandOver: sysapi.AuditHandOver{State: sysapi.HandOverCopying, To: t.cfg.Node}}
	if t.cluster.DiskFault() != nil {
		// A copy would create a deleted folder again, on a node that is about to be replaced.
		a.HandOver.State = sysapi.HandOverFailed
		a.HandOver.Reason = "the disk of " + t.cfg.Node + " has failed"
		return a
	}
	select {
	case t.collecting <- struct{}{}:
		defer func() { <-t.collecting }()
	case <-ctx.Done():
		return a
	}
	kept, err := logCopy{t, from, ""}.run(ctx)
	for i := 0; err == nil && i < len(kept); i++ {
		_, err = logCopy{t, from, kept[i]}.run(ctx)
	}
	copiedEarlier := errors.Is(err, errInterrupted) && len(kept) == 0 && t.hasEnd(from)
	switch {
	case err == nil || copiedEarlier:
		a.HandOver.State = sysapi.HandOverDone
	case errors.Is(err, errNoFiles):
		a.HandOver = sysapi.AuditHandOver{State: sysapi.HandOverSkipped, Reason: from + " " + errNoFiles.Error()}
	case !errors.Is(err, errInterrupted):
		a.HandOver.State = sysapi.HandOverFailed
		a.HandOver.Reason = err.Error()
	}
	return a
}

// hasEnd reports whether this node has the entry with which a drained node has ended its last run.
func (t *Trail) hasEnd(node string) bool {
	n, _ := t.cluster.Directory().Node(node)
	end := audit.FileSet{Dir: RemovedDir(t.cfg.File, node)}.End()
	return slices.ContainsFunc(t.cluster.AuditHeads(), func(h directory.AuditHead) bool {
		return h.Incarnation == n.LastIncarnation() && h.Hash == end.Hash
	})
}

// hasFile reports whether the log goes to a regular file, and not to memory or a link such as /dev/stdout.
func (t *Trail) hasFile() bool {
	if t.cfg.File == "" || strings.HasPrefix(t.cfg.File, "/dev/std") {
		return false
	}
	info, err := os.Stat(t.cfg.File)
	return err != nil || info.Mode().IsRegular()
}

var (
	errNoFiles     = errors.New("keeps no audit files that another node can read")
	errInterrupted = errors.New("the copy was interrupted")
)

// logCopy copies one log from the node from: that node's own or, if removed is set, the log that it keeps of that
// removed node.
type logCopy struct {
	*Trail
	from, removed string
}

func (c logCopy) export(ctx context.Context, want sysapi.AuditExport) (*response, error) {
	a, err := c.ask(ctx, c.from, &request{Export: &want, Removed: c.removed, Within: searchTimeout})
	switch {
	case err != nil:
		return nil, errInterrupted
	case a.Refusal == noPath,
		slices.Contains(a.Piece.Files, memoryFile),
		strings.HasSuffix(a.Refusal, audit.ErrNotRegular.Error()):
		return nil, errNoFiles
	case a.Refusal != "":
		return nil, fmt.Errorf("on %s, %s", c.from, a.Refusal)
	}
	return a, nil
}

// run copies what this node lacks of the log. It returns the removed nodes whose logs the other node keeps.
func (c logCopy) run(ctx context.Context) (kept []string, err error) {
	list, err := c.export(ctx, sysapi.AuditExport{})
	if err != nil {
		return nil, err
	}
	dir := RemovedDir(c.cfg.File, cmp.Or(c.removed, c.from))
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	err = c.copyFiles(ctx, list.Piece.Files, dir)
	syncErr := c.syncFolders(dir) // after a failure too, because some files may be complete
	if err == nil {
		err = syncErr
	}
	return list.Removed, err
}

// syncFolders syncs dir, and the folders above it up to that of the log.
func (t *Trail) syncFolders(dir string) error {
	if err := disk.OS().SyncDir(dir); err != nil || dir == filepath.Dir(t.cfg.File) {
		return err
	}
	return t.syncFolders(filepath.Dir(dir))
}

// copyFiles copies the files with those handles into dir, oldest first, and skips those whose copy is complete.
func (c logCopy) copyFiles(ctx context.Context, handles []string, dir string) error {
	if len(handles) == 0 {
		return os.WriteFile(filepath.Join(dir, audit.NoEntries), nil, 0o600)
	}
	path := func(i int) string { return filepath.Join(dir, audit.CopyName(handles[i])) }
	for i, handle := range handles {
		// A file is complete once the copy of the next one exists.
		complete := i+1 < len(handles) && exists(path(i)) && exists(path(i+1))
		if complete {
			continue
		}
		if err := c.copyFile(ctx, handle, path(i)); err != nil {
			return err
		}
	}
	return nil
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// copyFile appends the rest of a file to its copy. A new copy gets a temporary name until it is complete, so no query
// reads it.
func (c logCopy) copyFile(ctx context.Context, handle, path string) error {
	if exists(path) {
		return c.appendRest(ctx, handle, path)
	}
	partial := partialPath(path)
	if err := c.appendRest(ctx, handle, partial); err != nil {
		return err
	}
	if err := os.Rename(partial, path); err != nil {
		return err
	}
	if plain, compressed := strings.CutSuffix(path, "z"); compressed {
		return os.RemoveAll(plain) // a copy from before the file's rotation, which would hide this one
	}
	return nil
}

// partialPath returns the temporary name of a copy, which is outside the folder of its log.
func partialPath(path string) string {
	return filepath.Join(filepath.Dir(filepath.Dir(path)), "."+filepath.Base(path))
}

// overlap is how many bytes of a copy are fetched again. They include a hash, which covers all earlier entries.
const overlap = 4096

// leastFree is the free disk space below which copying stops. A node with less than 256 MiB stops leading.
const leastFree = 300 << 20

// appendRest fetches the bytes that the copy at path lacks, and appends them piece by piece.
func (c logCopy) appendRest(ctx context.Context, handle, path string) (err error) {
	out, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		closeErr := out.Close()
		if err == nil {
			err = closeErr
		}
	}()
	for more := true; more; {
		if more, err = c.appendPiece(ctx, handle, out); err != nil {
			return err
		}
	}
	return nil
}

// appendPiece appends the next piece of a file to its copy, and reports whether more is to come. If the file no longer
// has the last bytes of the copy, as after a power cut, the copy starts again.
func (c logCopy) appendPiece(ctx context.Context, handle string, out *os.File) (more bool, err error) {
	size, err := out.Seek(0, io.SeekEnd)
	if err != nil {
		return false, err
	}
	offset := max(0, size-overlap)
	had := make([]byte, size-offset)
	if _, err := out.ReadAt(had, offset); err != nil {
		return false, err
	}
	a, err := c.export(ctx, sysapi.AuditExport{File: handle, Offset: offset})
	if err != nil {
		return false, err
	}
	rest, same := bytes.CutPrefix(a.Piece.Data, had)
	if !same {
		return true, out.Truncate(0)
	}
	if len(rest) > 0 && !c.hasFree(leastFree) {
		return false, fmt.Errorf("%s has less than %d MiB of free disk space", c.cfg.Node, leastFree>>20)
	}
	// Each piece is synced, because one large fsync at the end would stall the node's own log.
	_, err = writeAndSync(out, rest)
	return a.Piece.More, err
}

// writeAndSync syncs after a failed write too, because the next attempt continues after the bytes that were written.
func writeAndSync(out *os.File, data []byte) (int, error) {
	n, writeErr := out.Write(data)
	syncErr := out.Sync()
	if writeErr != nil {
		return n, writeErr
	}
	return n, syncErr
}

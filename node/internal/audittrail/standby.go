package audittrail

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"cloakroom/node/audit"
)

const (
	// A node deletes its standby copy if less disk space is free. The index and the shards then still have room.
	standbyLeavesFree = 1 << 30
	// A new standby copy must leave that much more, so that it is not fetched and deleted in turns.
	standbyMargin = 256 << 20

	// ownLog names the folder for the origin's own log. No node can have that name.
	ownLog = "_own"
)

// standby is the copy that this node holds of the logs of another member, its origin. It has a folder for the origin's
// own log, and one for each log that the origin keeps of a removed node. Only the holder of Trail.copying changes it.
type standby struct {
	*Trail
	origin string
}

// standbyRoot has a subfolder named after the log, since several nodes may write their logs into one folder.
func (t *Trail) standbyRoot() string {
	files := t.files()
	return filepath.Join(files.Dir, audit.StandbyFolder, files.Live+".d")
}

// heldStandby returns the standby copy that this node holds, if any.
func (t *Trail) heldStandby() (_ standby, held bool) {
	if t.cfg.File == "" {
		return standby{}, false
	}
	origins := nodeFolders(t.standbyRoot())
	if len(origins) == 0 {
		return standby{}, false
	}
	return standby{t, origins[0]}, true
}

func (s standby) dir() string { return filepath.Join(s.standbyRoot(), s.origin) }

// log returns the copy of the origin's own log, or of the one that it keeps of a removed node.
func (s standby) log(folder string) audit.FileSet {
	return audit.FileSet{Dir: filepath.Join(s.dir(), folder)}
}

func (s standby) delete() error { return os.RemoveAll(s.dir()) }

// holdStandby answers a request for the standby copy.
func (t *Trail) holdStandby(ctx context.Context, req *request) *response {
	s := standby{t, req.Standby}
	var err error
	switch {
	case !t.hasFile():
		return &response{Refusal: noPath}
	case t.cluster.DiskFault() != nil: // a copy would create a deleted folder again
		err = errors.New("the disk has failed")
	case req.Release:
		err = s.delete()
	default:
		err = s.update(ctx)
	}
	if err != nil {
		return &response{Refusal: err.Error()}
	}
	return &response{}
}

// update makes the copy equal to the origin's logs. It first gives up the copy of any other node.
func (s standby) update(ctx context.Context) error {
	if held, ok := s.heldStandby(); ok && held.origin != s.origin {
		if err := held.giveUp(ctx); err != nil {
			return fmt.Errorf("the copy of %s must stay: %w", held.origin, err)
		}
	}
	logs, err := s.listOrigin(ctx)
	if err != nil {
		return err
	}
	if err := s.follow(ctx, logs); err != nil {
		return err
	}
	if err := s.checkRoom(logs); err != nil {
		return err
	}
	for _, log := range logs {
		if err := s.fetch(ctx, log); err != nil {
			return err
		}
	}
	return nil
}

// giveUp deletes the copy, once the origin has shown that it still has its logs.
func (s standby) giveUp(ctx context.Context) error {
	logs, err := s.listOrigin(ctx)
	if err != nil {
		return err
	}
	if hasFaults(logs) {
		return errors.New("the node cannot read all its files")
	}
	if err := s.follow(ctx, logs); err != nil {
		return err
	}
	return s.delete()
}

// originLog is the origin's description of one log.
type originLog struct {
	*response
	removed string // "" for the origin's own log
	dir     string // of the copy
}

func (l originLog) pathOf(f audit.FileInfo) string {
	return filepath.Join(l.dir, audit.CopyName(f.Handle))
}

func hasFaults(logs []originLog) bool {
	return slices.ContainsFunc(logs, func(l originLog) bool { return len(l.Faults) > 0 })
}

// listOrigin describes the origin's own log, and then those that it keeps.
func (s standby) listOrigin(ctx context.Context) ([]originLog, error) {
	own, err := s.describe(ctx, s.origin, request{})
	if err != nil {
		return nil, err
	}
	logs := []originLog{{own, "", s.log(ownLog).Dir}}
	for _, node := range own.Removed {
		kept, err := s.describe(ctx, s.origin, request{Removed: node})
		if err != nil {
			return nil, err
		}
		logs = append(logs, originLog{kept, node, s.log(node).Dir})
	}
	return logs, nil
}

// follow deletes the files that the origin has trimmed, or promotes the copy if the origin has none of them. It does
// neither while the origin cannot read a file, because that disk may be dying.
func (s standby) follow(ctx context.Context, logs []originLog) error {
	if hasFaults(logs) {
		return nil
	}
	copied, _, err := s.log(ownLog).List(ctx, nil)
	if err != nil {
		return err
	}
	if own := logs[0].response; !continues(own, copied) {
		return s.promote(ctx, beginsAnew(own))
	}
	wanted := map[string]bool{}
	for _, log := range logs {
		wanted[log.dir] = true
		for _, f := range log.Files {
			path := log.pathOf(f)
			wanted[path] = true
			wanted[partialPath(path)] = true
			wanted[strings.TrimSuffix(path, "z")] = true // until the compressed file has arrived
		}
	}
	return deleteOthers(s.dir(), wanted)
}

// continues reports whether a node's own log is the one of which those files are copies: the node still has one of
// them, or audit.keep has deleted the newest.
func continues(own *response, copied []audit.FileInfo) bool {
	if len(copied) == 0 {
		return true
	}
	plainName := func(handle string) string { return strings.TrimSuffix(audit.CopyName(handle), "z") }
	listed := map[string]bool{}
	for _, f := range own.Files {
		listed[plainName(f.Handle)] = true
	}
	newest := plainName(copied[len(copied)-1].Handle)
	return slices.ContainsFunc(copied, func(f audit.FileInfo) bool { return listed[plainName(f.Handle)] }) ||
		slices.ContainsFunc(own.Retired, func(id string) bool { return plainName(id) == newest })
}

// beginsAnew reports whether a node's own log has started again at entry 1. Otherwise somebody has deleted or
// archived the copied files, and no entry may be missing after them.
func beginsAnew(own *response) bool {
	if len(own.Files) == 0 {
		return own.Unused
	}
	return own.Files[0].First == 1
}

// deleteOthers deletes everything below root whose path is not wanted.
func deleteOthers(root string, wanted map[string]bool) error {
	return filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil || path == root || wanted[path]:
			return err
		}
		return os.RemoveAll(path)
	})
}

// checkRoom deletes the copy and fails, unless the whole of it fits on the disk.
func (s standby) checkRoom(logs []originLog) error {
	needed := int64(standbyLeavesFree)
	if !exists(s.dir()) {
		needed += standbyMargin
	}
	for _, log := range logs {
		for _, f := range log.Files {
			path := log.pathOf(f)
			needed += max(0, f.Size-sizeOf(path)-sizeOf(partialPath(path)))
		}
	}
	if s.hasFree(needed) {
		return nil
	}
	return errors.Join(fmt.Errorf("the copy needs %d MiB of free disk space", needed>>20), s.delete())
}

// hasFree reports whether the log's disk has that many free bytes, or does not tell.
func (t *Trail) hasFree(bytes int64) bool {
	free, err := t.cfg.Free(filepath.Dir(t.cfg.File))
	return err != nil || free >= uint64(bytes)
}

// sizeOf returns the size of a file, or 0 if it is not there.
func sizeOf(path string) int64 {
	info, err := os.Stat(path)
	if err != nil {
		return 0
	}
	return info.Size()
}

// fetch copies what this node lacks of one log.
func (s standby) fetch(ctx context.Context, log originLog) error {
	c := logCopy{s.Trail, s.origin, log.removed}
	for _, f := range log.Files {
		path := log.pathOf(f)
		had := sizeOf(path)
		if had == f.Size {
			continue
		}
		if err := os.MkdirAll(log.dir, 0o700); err != nil {
			return err
		}
		if err := c.copyFile(ctx, f.Handle, path); err != nil {
			return err
		}
		if had > 0 {
			continue
		}
		if err := s.syncFolders(log.dir); err != nil {
			return err
		}
	}
	return nil
}

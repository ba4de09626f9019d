package audittrail

import (
	"context"
	"os"
	"path/filepath"
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/node/audit"
)

// settleStandby promotes the standby copy if its origin has left, and otherwise deletes it if the disk runs short.
// Every request begins with it, so none misses the log of a node that was just removed.
func (t *Trail) settleStandby(ctx context.Context) {
	if t.dueForStandby(ctx) == nil {
		return
	}
	select {
	case t.copying <- struct{}{}:
		defer func() { <-t.copying }()
	case <-ctx.Done():
		return
	}
	if step := t.dueForStandby(ctx); step != nil {
		if err := step(); err != nil && ctx.Err() == nil {
			t.cfg.Logger.Warn("cannot move or delete the copy of another node's audit log", "error", err)
		}
	}
}

// dueForStandby returns the step that settleStandby must take, or nil.
func (t *Trail) dueForStandby(ctx context.Context) func() error {
	s, held := t.heldStandby()
	switch {
	case !held:
		return nil
	case s.origin == t.cfg.Node || !slices.Contains(t.Nodes(), s.origin):
		return func() error { return s.promote(ctx, !s.wasDrained()) }
	case t.cfg.Log.Ended() && !t.cluster.Alive(s.origin):
		// This node leaves, and must pass on what may be the only copy.
		return func() error { return s.promote(ctx, false) }
	case !t.hasFree(standbyLeavesFree):
		return s.delete
	}
	return nil
}

// wasDrained reports whether the origin has left after a drain, so that another node may have the end of its log.
func (s standby) wasDrained() bool {
	for _, chain := range slices.Backward(s.cluster.AuditState().Chains) {
		if chain.Node == s.origin {
			return chain.End == directory.ChainDrained
		}
	}
	return false
}

// promote moves the copy among the logs of removed nodes, where it stays for good. With lost, it ends the origin's log
// with a gap, because the origin may have served requests after the last step. It can be repeated after a crash.
func (s standby) promote(ctx context.Context, lost bool) error {
	s.noteTime(ctx)
	select {
	case s.collecting <- struct{}{}:
		defer func() { <-s.collecting }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for _, node := range nodeFolders(s.dir()) {
		if err := s.moveLog(s.log(node).Dir, node); err != nil {
			return err
		}
	}
	if err := s.moveLog(s.log(ownLog).Dir, s.origin); err != nil {
		return err
	}
	if lost && exists(s.log(ownLog).Dir) {
		if err := s.endWithGap(ctx); err != nil {
			return err
		}
	}
	return s.delete()
}

// moveLog moves the files in dir to the kept log of a node. Of two copies of a file, the longer stays.
func (s standby) moveLog(dir, node string) error {
	files, err := os.ReadDir(dir)
	if os.IsNotExist(err) {
		return nil
	}
	if err != nil || len(files) == 0 {
		return err
	}
	kept := RemovedDir(s.cfg.File, node)
	if err := os.MkdirAll(kept, 0o700); err != nil {
		return err
	}
	for _, f := range files {
		from := filepath.Join(dir, f.Name())
		to := filepath.Join(kept, f.Name())
		if sizeOf(from) <= sizeOf(to) {
			continue
		}
		if err := os.Rename(from, to); err != nil {
			return err
		}
	}
	return s.syncFolders(kept)
}

// endWithGap ends the kept log of the origin like one that has come back from the backups.
func (s standby) endWithGap(ctx context.Context) error {
	kept := audit.FileSet{Dir: RemovedDir(s.cfg.File, s.origin)}
	files, _, err := kept.List(ctx, nil)
	if err != nil || len(files) == 0 {
		return err
	}
	return s.endCopy(kept, s.origin, files[len(files)-1].Handle, true)
}

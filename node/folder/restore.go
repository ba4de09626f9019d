package folder

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"cloakroom/cluster/disk"
)

// restoreDir holds copies of the backups until the node has restored them.
const restoreDir = ".restore"

// spreadFile, in restoreDir, says that the restore goes on with other nodes. The backups then stay, although the node has its logs.
const spreadFile = "spread"

// ErrNotEmpty says that a folder holds files that a restore must not touch.
var ErrNotEmpty = errors.New("the folder is not empty: a restore needs a new or empty one")

// CreateForRestore is [Create] for a node that restores backups at its first start. fill copies them into
// the folder that it is given, and describes the node. dir must be empty, or hold an unfinished restore,
// which is replaced. node.json is written last, so no node starts on a part of the files.
func CreateForRestore(fsys disk.FS, dir string, fill func(dir string) (Node, error)) (*Folder, error) {
	if err := checkRestorable(fsys, dir); err != nil { // before the lock file is made
		return nil, err
	}
	if err := errors.Join(fsys.MkdirAll(dir), fsys.SyncDir(filepath.Dir(dir))); err != nil {
		return nil, fmt.Errorf("create folder: %w", err)
	}
	f, err := lockFolder(fsys, dir)
	if err != nil {
		return nil, fmt.Errorf("create folder %s: %w", dir, err)
	}
	if err = checkRestorable(fsys, dir); err == nil {
		err = f.fillForRestore(fill)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}

func checkRestorable(fsys disk.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read folder: %w", err)
	}
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return e.Name() == lockFile || e.Name() == lostAndFound })
	begun := slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return e.Name() == restoreDir })
	_, err = Inspect(fsys, dir)
	interrupted := begun && errors.Is(err, ErrNone)
	if len(entries) > 0 && !interrupted && !RestoreIsReplaceable(fsys, dir) {
		return fmt.Errorf("%s: %w", dir, ErrNotEmpty)
	}
	return nil
}

// RestoreIsReplaceable reports whether dir holds an unfinished restore of backups that exist elsewhere too.
func RestoreIsReplaceable(fsys disk.FS, dir string) bool {
	node, _ := Inspect(fsys, dir)
	return node.Restoring && !hasOnlyCopy(fsys, dir)
}

func (f *Folder) fillForRestore(fill func(dir string) (Node, error)) error {
	// The subfolder is never removed here, because it marks the other files as those of a restore.
	if err := errors.Join(f.fs.MkdirAll(f.RestoreDir()), f.fs.SyncDir(f.dir)); err != nil {
		return err
	}
	if err := errors.Join(f.remove(nodeFile), f.emptyRestoreDir()); err != nil {
		return err
	}
	node, err := fill(f.RestoreDir())
	if err != nil {
		return errors.Join(err, f.emptyRestoreDir())
	}
	node.Format, node.Restoring = restoreFormat, true
	return f.save(node)
}

func (f *Folder) emptyRestoreDir() error {
	entries, err := f.fs.ReadDir(f.RestoreDir())
	for _, entry := range entries {
		err = errors.Join(err, f.fs.Remove(filepath.Join(f.RestoreDir(), entry.Name())))
	}
	return errors.Join(err, f.fs.SyncDir(f.RestoreDir()))
}

// RestoreDir returns the folder with the backups of an unfinished restore.
func (f *Folder) RestoreDir() string { return filepath.Join(f.dir, restoreDir) }

// ResetRestore deletes the logs and other files that an interrupted restore has written, which is safe because that start
// acknowledged nothing. If the restore is finished, it removes the backups instead, in case EndRestore was interrupted.
func (f *Folder) ResetRestore() (err error) {
	if !f.Node().Restoring {
		if _, missing := f.fs.Stat(f.RestoreDir()); missing != nil || f.RestoreIsSpread() {
			return nil
		}
		return errors.Join(f.fs.RemoveAll(f.RestoreDir()), f.fs.SyncDir(f.dir))
	}
	err = errors.Join(f.fs.RemoveAll(f.DirectoryDir()), f.fs.RemoveAll(f.ShardsDir()))
	for _, name := range []string{certificateFile, apiFile, membersFile, countFile, historyFile} {
		err = errors.Join(err, f.remove(name))
	}
	return errors.Join(err, f.Update(func(node *Node) { node.DirectoryBoot, node.CA = 0, nil }))
}

// SpreadRestore records that other nodes may depend on this one's logs, so that no start begins the restore again.
func (f *Folder) SpreadRestore() error {
	if err := disk.Replace(f.fs, filepath.Join(f.RestoreDir(), spreadFile), nil); err != nil {
		return err
	}
	return f.Update(func(node *Node) { node.Restoring = false })
}

// RestoreIsSpread reports whether the folder has the backups of a restore that goes on with other nodes.
func (f *Folder) RestoreIsSpread() bool {
	_, err := f.fs.Stat(filepath.Join(f.RestoreDir(), spreadFile))
	return !f.Node().Restoring && !errors.Is(err, fs.ErrNotExist)
}

// EndRestore records that the node has loaded every shard, and deletes its copies of the backups.
func (f *Folder) EndRestore() error {
	if err := f.Update(func(node *Node) { node.Restoring = false }); err != nil {
		return err
	}
	return errors.Join(f.remove(filepath.Join(restoreDir, spreadFile)), f.ResetRestore())
}

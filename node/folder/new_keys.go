package folder

import (
	"errors"
	"io/fs"
	"path/filepath"

	"cloakroom/cluster/disk"
)

// newKeysDir holds a backup under new keys and a new TLS key. The next start restores that backup.
const newKeysDir = ".new-keys"

// onlyCopyFile, beside a backup under new keys, says that the backup has replaced the folder's logs. No other restore
// may replace it.
const onlyCopyFile = "only-copy"

// hasOnlyCopy reports whether the unfinished restore in dir has data that may be nowhere else.
func hasOnlyCopy(fsys disk.FS, dir string) bool {
	_, err := fsys.Stat(filepath.Join(dir, restoreDir, onlyCopyFile))
	return !errors.Is(err, fs.ErrNotExist)
}

// RestoreHasOnlyCopy reports whether the unfinished restore is that of `recover --new-keys`.
func (f *Folder) RestoreHasOnlyCopy() bool { return hasOnlyCopy(f.fs, f.dir) }

// StageNewKeys prepares a restore under new keys, without effect until [Folder.CommitNewKeys]. fill writes the
// backup into the folder that it is given.
func (f *Folder) StageNewKeys(tlsKey []byte, fill func(dir string) error) error {
	dir := filepath.Join(f.dir, newKeysDir+disk.TempSuffix)
	if err := errors.Join(f.DiscardNewKeys(), f.fs.MkdirAll(dir)); err != nil {
		return err
	}
	if err := disk.Replace(f.fs, filepath.Join(dir, keyFile), tlsKey); err != nil {
		return err
	}
	if !RestoreIsReplaceable(f.fs, f.dir) {
		if err := disk.Replace(f.fs, filepath.Join(dir, onlyCopyFile), nil); err != nil {
			return err
		}
	}
	return fill(dir)
}

// DiscardNewKeys deletes what was staged and not committed.
func (f *Folder) DiscardNewKeys() error {
	return f.fs.RemoveAll(filepath.Join(f.dir, newKeysDir+disk.TempSuffix))
}

// CommitNewKeys makes the next start restore the staged backup, in place of the folder's logs. The node must stop
// afterwards, also after an error.
func (f *Folder) CommitNewKeys() error {
	dir := filepath.Join(f.dir, newKeysDir)
	if err := f.fs.Rename(dir+disk.TempSuffix, dir); err != nil {
		return err
	}
	return f.fs.SyncDir(f.dir)
}

// AdoptNewKeys turns a folder with committed new keys into one that restores a backup. After a crash it can be repeated.
func (f *Folder) AdoptNewKeys() error {
	key, err := f.fs.ReadFile(filepath.Join(f.dir, newKeysDir, keyFile))
	if errors.Is(err, fs.ErrNotExist) {
		return f.DiscardNewKeys()
	} else if err != nil {
		return err
	}
	if err := f.Update(func(node *Node) { node.Restoring, node.Peers = true, nil }); err != nil {
		return err
	}
	if err := errors.Join(f.write(keyFile, key), f.remove(sealFile), f.MarkMember(), f.fs.RemoveAll(f.RestoreDir())); err != nil {
		return err
	}
	return errors.Join(f.fs.Rename(filepath.Join(f.dir, newKeysDir), f.RestoreDir()), f.fs.SyncDir(f.dir))
}

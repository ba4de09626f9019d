package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
	"cloakroom/cluster/wal"
)

// Disk says where this node's replicas store their logs: the directory's always, and the
// shards' if the settings ask for it.
type Disk struct {
	FS     disk.FS
	Dir    string // holds a folder for each directory replica; created if missing
	Shards string // holds a folder for each shard replica; created if missing
	// History is the file that records the starts of the node's folder. Without it, an old copy
	// of the folder is recognised only until the copy's next start.
	History string
	// Boot is the boot number of this start, from 1. It must be on disk already, and higher
	// than that of every earlier start.
	Boot uint64
	// Raise gives this start a new boot number above registered, which the cluster knows and the
	// folder does not. The folder is then an old copy, and none of its logs may be used.
	Raise func(registered uint64) (boot uint64, err error)
	// Count durably records a boot number that the running node is about to report to the
	// directory. The next start must use a higher one. Logs do not record this number.
	Count func(boot uint64) error
	// Seen is the last boot number that an earlier start passed to Opened, or 0. A log that knows
	// only lower numbers was restored from a copy, and counts as damaged. Opened durably records
	// that the directory's log was opened. By then every shard's log has recorded the same start.
	Seen   uint64
	Opened func(boot uint64) error
	// Returning means that the node already belongs to a cluster, and must not found one.
	Returning bool
	// Recovering reports whether custodians have ordered a recovery. The node then starts
	// without a damaged log of the directory, even if that is the only one. It may be nil.
	Recovering func() bool

	segment int // for tests: size of a log segment in bytes; 0 for the default
}

// validate returns an error for each invalid setting.
func (d *Disk) validate() (errs []error) {
	if d.FS == nil || d.Dir == "" || d.Shards == "" || d.Boot == 0 || d.Raise == nil || d.Count == nil || d.Opened == nil {
		errs = append(errs, errors.New("cluster: Disk.FS, Dir, Shards, Boot, Raise, Count and Opened are needed"))
	}
	return errs
}

// make durably creates dir, which is d.Dir or d.Shards.
func (d *Disk) make(dir string) error {
	return errors.Join(d.FS.MkdirAll(dir), d.FS.SyncDir(filepath.Dir(dir)))
}

// removeLogs removes every replica folder in dir, which is d.Dir or d.Shards.
func (d *Disk) removeLogs(dir string) error {
	entries, err := wal.Folders(d.FS, dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, entry := range entries {
		err = errors.Join(err, wal.Remove(d.FS, filepath.Join(dir, entry.Name())))
	}
	return err
}

// folderOf returns the folder that holds the log of a local replica.
func (d *Disk) folderOf(g directory.GroupID, id string) string {
	if g == directory.DirectoryGroup {
		return filepath.Join(d.Dir, id)
	}
	return filepath.Join(d.Shards, id)
}

// shardLogs returns the names of the shard replicas' folders. d may be nil.
func (d *Disk) shardLogs() (names []string, err error) {
	if d == nil {
		return nil, nil
	}
	entries, err := wal.Folders(d.FS, d.Shards)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read folder of the shards: %w", err)
	}
	for _, entry := range entries {
		names = append(names, entry.Name())
	}
	return names, nil
}

// retireShards marks every shard log on this disk as unusable. The disk is an old copy, and
// lacks votes and writes that other nodes have counted.
func (d *Disk) retireShards(reason error) error {
	names, err := d.shardLogs()
	for _, name := range names {
		err = errors.Join(err, wal.Retire(d.FS, filepath.Join(d.Shards, name), reason))
	}
	return err
}

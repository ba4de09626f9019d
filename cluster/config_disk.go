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

// Disk is where this node's replicas keep their logs: that of the directory, and
// those of shards if the settings say so.
type Disk struct {
	FS     disk.FS
	Dir    string // a folder for each replica of the directory; made if need be
	Shards string // a folder for each replica of a shard; made if need be
	// History is the file in which the folder remembers its starts. Without one, old copies
	// are recognised only until their next start.
	History string
	// Boot is the number of this start of the node's folder, from 1. It is on
	// disk already, and higher than in every start before.
	Boot uint64
	// Raise gives this start another number, above one that the cluster knows of and
	// the folder does not: it is an old copy, and no log in it may be gone on from.
	Raise func(registered uint64) (boot uint64, err error)
	// Count notes a number that the directory may hear of while this start runs: the
	// next start is above it. The logs know nothing of it.
	Count func(boot uint64) error
	// Seen is the latest boot that Opened was told, in an earlier start: a log
	// that knows only earlier ones was put back from a copy, and is damaged. 0:
	// none. Opened notes that the log was opened, durably. Those of shards have all
	// noted the same start by then.
	Seen   uint64
	Opened func(boot uint64) error
	// Returning: the node belongs to the cluster. It never founds one.
	Returning bool
	// Recovering reports whether custodians have ordered a recovery. The node then starts
	// without a damaged log of the directory, even if that is the only one. It may be nil.
	Recovering func() bool

	segment int // for tests: bytes of one file of a log; 0: as ever
}

// check returns the faults of a disk.
func (d *Disk) validate() (errs []error) {
	if d.FS == nil || d.Dir == "" || d.Shards == "" || d.Boot == 0 || d.Raise == nil || d.Count == nil || d.Opened == nil {
		errs = append(errs, errors.New("cluster: Disk.FS, Dir, Shards, Boot, Raise, Count and Opened are needed"))
	}
	return errs
}

// make makes one of the two folders, durably.
func (d *Disk) make(dir string) error {
	return errors.Join(d.FS.MkdirAll(dir), d.FS.SyncDir(filepath.Dir(dir)))
}

// removeLogs removes the folders of all replicas in one of the two folders.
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

// folderOf returns where a replica of this node has its log.
func (d *Disk) folderOf(g directory.GroupID, id string) string {
	if g == directory.DirectoryGroup {
		return filepath.Join(d.Dir, id)
	}
	return filepath.Join(d.Shards, id)
}

// shardLogs returns the names of the folders of shards' replicas, none without a disk.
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

// retireShards notes that no log of a shard on this disk may be gone on from: the
// disk is a copy, and has forgotten votes and writes that were counted.
func (d *Disk) retireShards(reason error) error {
	names, err := d.shardLogs()
	for _, name := range names {
		err = errors.Join(err, wal.Retire(d.FS, filepath.Join(d.Shards, name), reason))
	}
	return err
}

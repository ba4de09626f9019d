package local

import (
	"errors"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/disk"
)

// Disk says where this node's replicas store their logs: the directory's always, and the
// shards' if the settings ask for it.
type Disk struct {
	// Check returns an error if the node's folder is gone or cannot be written. It is called once a second,
	// and may block. If it is nil, the disk is not watched.
	Check func() error

	FS     disk.FS
	Dir    string // holds a folder for each directory replica; created if missing
	Shards string // holds a folder for each shard replica; created if missing
	// History is the file that records the starts of the node's folder. Without it, an old copy
	// of the folder is recognised only until the copy's next start.
	History string
	// Former is the file in which the only member lists the former members whose leases have expired. Each line has the
	// format's version (1), a name, the epoch of its removal and its last incarnation. Without the file, the first barriers
	// after each start wait for those leases again.
	Former string
	// Stopped is the file that says where the replicas in memory have ended at the last orderly stop. Without it, several
	// nodes report a loss whenever they load a backup.
	Stopped string
	// Boot is the boot number of this start, from 1. It must be on disk already, and higher
	// than that of every earlier start.
	Boot uint64
	// Raise gives this start a new boot number above registered. It is called when the cluster knows a boot number that the
	// folder does not, which means that the folder is an old copy. None of its logs may be used then.
	Raise func(registered uint64) (boot uint64, err error)
	// Count durably records a boot number that the running node is about to report to the
	// directory. The next start must use a higher one. Logs do not record this number.
	Count func(boot uint64) error
	// Seen is the last boot number that an earlier start passed to Opened, or 0. A log that records only lower boot numbers was
	// restored from a copy, and counts as damaged. Opened durably records that the directory's log was opened in the start with
	// that boot number. By then every shard's log has recorded the same number.
	Seen   uint64
	Opened func(boot uint64) error
	// Returning means that the node already belongs to a cluster, and must not found one.
	Returning bool
	// Recovering reports whether custodians have ordered a recovery. The node then starts
	// without a damaged log of the directory, even if that is the only one. It may be nil.
	Recovering func() bool
	// CheckAge gets the state in the directory's log, and the index of its last command, before the replica first starts.
	// An error ends the start, and the log has then gained no entry. It may be nil.
	CheckAge func(view *directory.View, index uint64) error
	// Restore makes the cluster from backup files. The node must have no logs. It is usually nil.
	Restore *Restore

	SegmentSize int // size of a log segment, in bytes; 0 for the default
}

// validate returns an error for each invalid setting.
func (d *Disk) validate() (errs []error) {
	if d.FS == nil || d.Dir == "" || d.Shards == "" || d.Boot == 0 || d.Raise == nil || d.Count == nil || d.Opened == nil {
		errs = append(errs, errors.New("cluster: Disk.FS, Dir, Shards, Boot, Raise, Count and Opened are needed"))
	}
	return errs
}

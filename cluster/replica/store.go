package replica

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/hashicorp/raft"
)

// Store keeps on disk what a replica must not forget across restarts. Package
// wal has one. The replica has it for itself from New on, and does not close it.
//
// An error that is syscall.ENOSPC means that nothing was done, and passes. Any
// other parks the replica, for good if Retired says so.
type Store interface {
	// Replay calls each with every entry that is there, the oldest first. It is
	// called once, before anything else.
	Replay(each func(*raft.Log) error) error
	// GetLog, StoreLogs and DeleteRange are those of raft.LogStore. GetLog checks what it
	// reads, and its errors park nobody. The others return when what they did is durable.
	GetLog(index uint64, log *raft.Log) error
	StoreLogs(logs []*raft.Log) error
	DeleteRange(min, max uint64) error
	raft.StableStore
	Snapshots() raft.SnapshotStore
	// Cut ends the file that is being written, and returns its last index. Forgotten returns
	// nil once no file holds anything from up to that index.
	Cut() (uint64, error)
	Forgotten(index uint64) error
	// Retired returns why the identity must not be used any more, nil if it may.
	Retired() error
	// Full reports whether the disk has so little room left that nothing should
	// be written but what makes room or must not wait.
	Full() bool
}

// entryLog is a replica's log: a memLog without a store, and a diskLog with one.
type entryLog interface {
	raft.LogStore
	// term returns the term of an entry, 0 if it is not there.
	term(index uint64) uint64
	// nextForMachine returns the first index above after, up to last, of an entry that
	// raft hands to a machine. It returns 0 if there is none in the log.
	nextForMachine(after, last uint64) uint64
	// size returns the bytes of all entries, and the bytes of memory that the log holds.
	size() (used, memory int)
	// isFull reports whether a snapshot is due. The channel of due gets a token then.
	isFull() bool
	due() chan struct{}
	// rest returns how many of the newest entries stay after a snapshot.
	rest() uint64
	// trim gives back the memory of applied entries that are on disk, except keep bytes.
	trim(keep int)
	// close gives all memory back. Late readers find an empty log.
	close()
}

// forMachine reports whether raft hands such an entry to a machine. No-ops and barriers
// never get there.
func forMachine(t raft.LogType) bool { return t == raft.LogCommand || t == raft.LogConfiguration }

// diskFull makes errLogFull, which parks nobody, of a full disk.
func diskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%w: %w", errLogFull, err)
	}
	return err
}

// found makes the founder's first entry, as raft.BootstrapCluster does. That
// one refuses stores where a crash came between term and entry.
func found(logs raft.LogStore, stable raft.StableStore, founder raft.Configuration) error {
	if err := stable.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		return err
	}
	return logs.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(founder)})
}

// Retired returns why the identity of this replica must not be used any more,
// which outlives the process: its log on disk can't be trusted. nil while it
// may, parked or not.
func (r *Replica) Retired() error {
	if r.cfg.Store == nil {
		return nil
	}
	return r.cfg.Store.Retired()
}

// Full reports whether the disk of the store is nearly full, as seen within the
// last second. A leader then refuses all but what must not wait.
func (r *Replica) Full() bool { return r.full.Load() }

// watchDisk notes how much room the disk has. The node tells people, once for all its
// replicas.
func (r *Replica) watchDisk() {
	if r.cfg.Store == nil {
		return
	}
	full := r.cfg.Store.Full()
	switch before := r.full.Swap(full); {
	case full && !before:
		r.cfg.Logger.Debug("disk nearly full", "group", r.cfg.Group)
	case before && !full:
		r.cfg.Logger.Debug("disk has room again", "group", r.cfg.Group)
	}
}

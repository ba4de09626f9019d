package replica

import (
	"errors"
	"fmt"
	"syscall"

	"github.com/hashicorp/raft"
)

// Store keeps a replica's log, term, vote and snapshots on disk. Package wal implements it. From New on
// the replica must be its only user. The replica does not close it.
//
// An error that matches syscall.ENOSPC means that nothing was done, and is temporary. Any other error
// parks the replica. Retired then tells whether its identity can be used again.
type Store interface {
	// Headers calls each for every stored entry, oldest first, with its index, term and type, and the size of
	// its data and extensions. It is called once, before any entry is written.
	Headers(each func(header raft.Log, size int) error) error
	// GetLog, StoreLogs and DeleteRange are as in raft.LogStore. GetLog verifies the entry, and its
	// errors do not stop the store. The other two return once their change is durable.
	GetLog(index uint64, log *raft.Log) error
	StoreLogs(logs []*raft.Log) error
	DeleteRange(min, max uint64) error
	// GetLogs is like GetLog, but may add the following entries, up to size bytes in all. It may rely on the
	// machine to authenticate their data.
	GetLogs(index uint64, size int) ([]raft.Log, error)
	raft.StableStore
	Snapshots() raft.SnapshotStore
	// Cut ends the current log file, and returns its last index. Forgotten returns nil once no file
	// holds any data from up to that index.
	Cut() (uint64, error)
	Forgotten(index uint64) error
	// Retired returns why the replica's Raft ID must not be used any more, or nil if it may be used.
	Retired() error
	// Full reports whether the disk is nearly full. Only urgent writes, and writes that free space,
	// should be made then.
	Full() bool
	// Fits reports whether size bytes can be written before the disk is nearly full.
	Fits(size int64) bool
}

// entryLog is a replica's log: a memLog without a store, and a diskLog with one.
type entryLog interface {
	raft.LogStore
	// term returns the term of an entry, or 0 if it is not in the log.
	term(index uint64) uint64
	// nextForMachine returns the first index above after, up to last, of an entry that
	// raft hands to a machine. It returns 0 if there is none in the log.
	nextForMachine(after, last uint64) uint64
	// size returns the bytes of all entries, and the bytes of memory that the log holds.
	size() (used, memory int)
	// budget returns the size at which writers have to wait.
	budget() int
	// pressure says whether a snapshot is due, and whether writers wait for it. The channel that due returns is
	// signalled when one is due.
	pressure() pressure
	due() chan struct{}
	// retained returns how many of the newest entries are kept after a snapshot.
	retained() uint64
	// tick does the work of each second.
	tick()
	// close frees all memory. Later reads find an empty log.
	close()
}

// forMachine reports whether raft hands such an entry to a machine. No-ops and barriers
// never get there.
func forMachine(t raft.LogType) bool { return t == raft.LogCommand || t == raft.LogConfiguration }

// diskFull wraps the error of a full disk in errLogFull, which does not park the replica. It returns
// other errors unchanged.
func diskFull(err error) error {
	if errors.Is(err, syscall.ENOSPC) {
		return fmt.Errorf("%w: %w", errLogFull, err)
	}
	return err
}

// bootstrap writes the term and the first entry of a new group, as raft.BootstrapCluster does. That
// function would refuse the stores after a crash between the two writes.
func bootstrap(logs raft.LogStore, stable raft.StableStore, founder raft.Configuration) error {
	if err := stable.SetUint64([]byte("CurrentTerm"), 1); err != nil {
		return err
	}
	return logs.StoreLog(&raft.Log{Index: 1, Term: 1, Type: raft.LogConfiguration,
		Data: raft.EncodeConfiguration(founder)})
}

// Retired returns an error if the replica's log on disk cannot be trusted, so that its identity must
// never be used again, even after a restart. A replica can be parked without being retired.
func (r *Replica) Retired() error {
	if r.cfg.Store == nil {
		return nil
	}
	return r.cfg.Store.Retired()
}

// Full reports whether the store's disk was nearly full at the last check, which runs once a second.
// A leader should then propose only urgent entries.
func (r *Replica) Full() bool { return r.full.Load() }

// watchDisk updates the result of Full. It logs only at debug level, because the node warns operators
// once for all its replicas.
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

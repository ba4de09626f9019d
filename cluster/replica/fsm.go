package replica

import (
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"cloakroom/cluster/internal/notify"
)

// errParked is the response to entries that a parked replica does not apply.
var errParked = errors.New("the replica is parked")

// fsm adapts a [Machine] to raft.FSM. It tracks the last entry applied, so that a view and its index
// can be taken together.
type fsm struct {
	machine       Machine
	park          func(error)
	termAt        func(index uint64) uint64 // returns the term of an entry in the log
	read          func(*raft.Log) error     // adds the data to an entry of a log on disk; nil without one
	members       *membership
	proposals     *proposals
	applied       notify.Notifier // notified after each command and each restored snapshot
	persistent    bool            // snapshots are written to disk
	applyMu       chanMutex       // held while changing the state or taking a view; take it before mu
	stateSize     func() int64    // see Config.StateSize
	snapshotState atomic.Int64    // the state's size when it was last restored, or a snapshot was begun
	command       atomic.Uint64   // index of the last command applied; only grows

	mu          sync.Mutex
	failed      bool   // the machine has failed, and nothing more is applied
	index, term uint64 // position of the last command or configuration that raft applied
	config      raft.Configuration
	configIndex uint64
}

// chanMutex is a mutex that may be held for a long time. The machine can be slow to apply an entry or
// restore a snapshot, so the fields that report progress have a separate mutex. chanMutex is a
// channel because synctest's clock does not advance while a goroutine waits for a sync.Mutex.
type chanMutex chan struct{}

func newChanMutex() chanMutex { return make(chanMutex, 1) }
func (t chanMutex) lock()     { t <- struct{}{} }
func (t chanMutex) unlock()   { <-t }

// Apply implements raft.FSM. It returns the machine's result or an error. A parked replica keeps
// returning errParked, so that raft's channels drain.
func (f *fsm) Apply(log *raft.Log) any {
	f.applyMu.lock()
	defer f.applyMu.unlock()
	if f.hasFailed() {
		return errParked
	}
	result, err := f.apply(log)
	if err != nil {
		f.markFailed(fmt.Errorf("apply entry %d: %w", log.Index, err))
		return errParked
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.command.Store(log.Index)
	f.index, f.term = log.Index, log.Term
	f.proposals.applied(log, result)
	f.applied.Notify()
	return result
}

// apply passes an entry's data to the machine. Only an entry that this replica has just proposed brings its data from a
// log on disk.
func (f *fsm) apply(log *raft.Log) (any, error) {
	entry := *log
	if entry.Data == nil && f.read != nil {
		if err := f.read(&entry); err != nil {
			return nil, err
		}
	}
	return f.machine.Apply(entry.Index, entry.Data)
}

// hasFailed reports whether the machine has failed.
func (f *fsm) hasFailed() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.failed
}

// markFailed records that the machine has failed, and parks the replica.
func (f *fsm) markFailed(reason error) {
	f.mu.Lock()
	f.failed = true
	f.mu.Unlock()
	f.park(reason)
}

// StoreConfiguration implements raft.ConfigurationStore. Without it an idle
// group could not take a snapshot after a change of its members.
func (f *fsm) StoreConfiguration(index uint64, config raft.Configuration) {
	f.applyMu.lock()
	defer f.applyMu.unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	// raft does not pass the term. The entry is still in the log, because no snapshot covers an
	// entry that the fsm has not seen.
	f.index, f.term = index, f.termAt(index)
	f.config, f.configIndex = config, index
	f.members.committed(index)
}

// Snapshot implements raft.FSM. Without a store it takes no view, since nothing is written; see [snapshots].
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.applyMu.lock()
	defer f.applyMu.unlock()
	if f.hasFailed() {
		return nil, errParked
	}
	if !f.persistent {
		return liveSnapshot{}, nil
	}
	view, err := f.machine.Snapshot()
	if err != nil {
		return nil, fmt.Errorf("take snapshot: %w", err)
	}
	f.noteSnapshot()
	return liveSnapshot{view}, nil
}

// Restore implements raft.FSM. raft panics on an error here, so a failure parks the replica and
// returns nil.
func (f *fsm) Restore(source io.ReadCloser) error {
	f.applyMu.lock()
	defer f.applyMu.unlock()
	if f.hasFailed() {
		return nil
	}
	if err := f.machine.Restore(source); err != nil {
		f.markFailed(fmt.Errorf("restore: %w", err))
	}
	return nil
}

// noteSnapshot records the size of a state that a snapshot holds.
func (f *fsm) noteSnapshot() {
	if f.stateSize != nil {
		f.snapshotState.Store(f.stateSize())
	}
}

// restored records the index, term, configuration and size of a snapshot that the machine now holds.
func (f *fsm) restored(meta *raft.SnapshotMeta) {
	f.applyMu.lock()
	defer f.applyMu.unlock()
	f.noteSnapshot()
	f.proposals.skip(meta.Index)
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.failed {
		f.command.Store(max(f.command.Load(), meta.Index))
	}
	f.index, f.term = meta.Index, meta.Term
	f.config, f.configIndex = meta.Configuration, meta.ConfigurationIndex
	f.members.installed(meta)
	f.applied.Notify()
}

// live returns a view of the current state, with its index, term and configuration.
func (f *fsm) live() (View, raft.SnapshotMeta, error) {
	f.applyMu.lock()
	defer f.applyMu.unlock()
	if f.hasFailed() {
		return nil, raft.SnapshotMeta{}, errParked
	}
	view, err := f.machine.Snapshot()
	if err != nil {
		return nil, raft.SnapshotMeta{}, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	return view, raft.SnapshotMeta{Index: f.index, Term: f.term,
		Configuration: f.config.Clone(), ConfigurationIndex: f.configIndex}, nil
}

// lastApplied returns the index of the last command or configuration that raft applied.
func (f *fsm) lastApplied() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.index
}

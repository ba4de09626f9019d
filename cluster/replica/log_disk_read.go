package replica

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// readAhead is how many bytes of entries are read from disk at a time for the machine. Opening the file for each small entry
// would take longer than applying it.
const readAhead = 256 << 10

// GetLog implements raft.LogStore. Except for a configuration, it returns only index, term and type. raft queues up to 4,096
// entries for the machine, which could be 1 GiB with their data. readForMachine and readForFollower add the rest.
//
// An entry that cannot be read back counts as compacted: the machine has applied it, so a follower that lacks it can be sent the state.
func (l *diskLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	found := l.holds(index) && index > l.unreadable
	if found {
		*log = raft.Log{Index: index, Term: l.entries[index-l.first].term, Type: l.types[index-l.first]}
	}
	l.mu.RUnlock()
	if !found || log.Type == raft.LogConfiguration && l.readOrRepair(log) != nil {
		return raft.ErrLogNotFound
	}
	return nil
}

// readForMachine completes a committed entry from GetLog.
func (l *diskLog) readForMachine(log *raft.Log) error {
	if l.readFromMemory(log) {
		return nil
	}
	entries, err := l.readFromDisk(log, readAhead)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ahead = entries
	return err
}

// readForFollower completes entries from GetLog. After an error, raft gets them again, or sends a snapshot.
func (l *diskLog) readForFollower(logs []*raft.Log) error {
	for _, log := range logs {
		if err := l.readOrRepair(log); err != nil {
			return err
		}
	}
	return nil
}

// readOrRepair completes an entry, and starts a repair if its file cannot be read.
func (l *diskLog) readOrRepair(log *raft.Log) error {
	if l.readFromMemory(log) {
		return nil
	}
	_, err := l.readFromDisk(log, 0)
	if err != nil && err != raft.ErrLogNotFound {
		l.repair(log.Index, err)
	}
	return err
}

// readFromMemory completes an entry if it is in memory. Index and term identify it, even if the log has been overwritten since GetLog.
func (l *diskLog) readFromMemory(log *raft.Log) bool {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, entries := range [][]raft.Log{l.tail, l.ahead} {
		if len(entries) == 0 || log.Index < entries[0].Index {
			continue
		}
		if i := log.Index - entries[0].Index; i < uint64(len(entries)) && entries[i].Term == log.Term {
			*log = entries[i]
			return true
		}
	}
	return false
}

// readFromDisk completes an entry, and returns it with those that follow within size bytes. The error is raft.ErrLogNotFound
// if the entry has been deleted or overwritten since GetLog.
func (l *diskLog) readFromDisk(log *raft.Log, size int) ([]raft.Log, error) {
	entries, err := l.store.GetLogs(log.Index, size)
	if err != nil {
		return nil, err
	}
	if entries[0].Term != log.Term {
		return nil, raft.ErrLogNotFound
	}
	*log = entries[0]
	return entries, nil
}

// repair requests a snapshot that covers an unreadable entry, and the replacement of all log files. Otherwise the next start
// would find the damage and retire the replica. No snapshot can cover an entry that is not applied yet, so that parks the replica.
func (l *diskLog) repair(index uint64, reason error) {
	r := l.owner
	if index > r.fsm.lastApplied() {
		r.park(fmt.Errorf("read an entry that is not applied yet: %w", reason))
		return
	}
	l.mu.Lock()
	l.unreadable = max(l.unreadable, index)
	l.mu.Unlock()
	if !r.forgetting.Swap(true) {
		r.cfg.Logger.Warn("cannot read an entry of the log on disk; replacing the log with a snapshot", "group", r.cfg.Group, "error", reason)
	}
	l.signal()
}

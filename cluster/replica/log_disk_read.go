package replica

import (
	"fmt"

	"github.com/hashicorp/raft"
)

// readAhead is how many bytes of entries are read from disk at a time for the machine. Opening the file for each small
// entry would take longer than applying it.
const readAhead = 256 << 10

// GetLog implements raft.LogStore. Except for a configuration, it returns only index, term and type. raft queues up to
// 4,096 entries for the machine, which could be 1 GiB with their data. readForMachine and readForFollower add the rest.
//
// An entry that cannot be read back counts as compacted: the machine has applied it, so a follower that lacks it can be
// sent the state.
func (l *diskLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.RLock()
	found := l.holds(index) && index > l.unreadable
	if found {
		*log = raft.Log{Index: index, Term: l.entries[index-l.first].term, Type: l.types[index-l.first]}
	}
	l.mu.RUnlock()
	if !found {
		return raft.ErrLogNotFound
	}
	if log.Type == raft.LogConfiguration && l.readOrRepair(log) != nil {
		return raft.ErrLogNotFound
	}
	return nil
}

// readForMachine completes a committed entry from GetLog.
func (l *diskLog) readForMachine(log *raft.Log) error {
	l.mu.RLock()
	found := complete(log, l.tail) || complete(log, l.ahead)
	l.mu.RUnlock()
	if found {
		return nil
	}
	entries, err := l.store.GetLogs(log.Index, readAhead)
	if err != nil {
		return err
	}
	*log = entries[0]
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ahead = entries
	return nil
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

// readOrRepair completes an entry, and starts a repair if its file cannot be read. The error is raft.ErrLogNotFound
// if the entry has been deleted or overwritten since GetLog.
func (l *diskLog) readOrRepair(log *raft.Log) error {
	l.mu.RLock()
	found := complete(log, l.tail)
	l.mu.RUnlock()
	if found {
		return nil
	}
	var entry raft.Log
	err := l.store.GetLog(log.Index, &entry)
	switch {
	case err == nil && entry.Term == log.Term:
		*log = entry
	case err == nil:
		return raft.ErrLogNotFound
	case err != raft.ErrLogNotFound:
		l.repair(log.Index, err)
	}
	return err
}

// complete completes an entry if it is among the consecutive entries. Index and term identify it, even if the log has
// been overwritten.
func complete(log *raft.Log, entries []raft.Log) bool {
	if len(entries) == 0 || log.Index < entries[0].Index {
		return false
	}
	i := log.Index - entries[0].Index
	if i >= uint64(len(entries)) || entries[i].Term != log.Term {
		return false
	}
	*log = entries[i]
	return true
}

// repair requests a snapshot that covers an unreadable entry, and the replacement of all log files. Otherwise the next
// start would find the damage and retire the replica. No snapshot can cover an entry that is not applied yet, so that
// parks the replica.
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

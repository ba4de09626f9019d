package replica

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// enqueueTimeout is how long raft's main loop may take to accept an entry. It is far above the usual
// time. An entry that times out has had no effect.
const enqueueTimeout = 2 * time.Second

// compactPause is the wait after a failed snapshot. On a full disk, each attempt may use up the space
// that urgent entries need.
const compactPause = 10 * time.Second

// compactLoop keeps the log within its budget and runs the steps of Forget, until the replica halts.
func (r *Replica) compactLoop() {
	for {
		done := false
		select {
		case <-r.log.due():
			if r.log.pressure() < snapshotDue { // the previous snapshot has freed enough in the meantime
				r.snapshot.Notify()
				continue
			}
			done = r.compact(0)
		case <-r.forgetTick:
			done = !r.forgetting.Load() || r.forget()
		case <-r.halted:
			return
		}
		if done {
			continue
		}
		pause := time.NewTimer(compactPause)
		select {
		case <-pause.C:
		case <-r.halted:
			pause.Stop()
			return
		}
	}
}

// compact takes a snapshot, which costs nothing without a store, and deletes the entries that it covers.
// It retains the newest of them so that a follower can catch up; a follower that is further behind is
// sent the whole state. Entries up to upTo are never retained. compact returns false if the snapshot
// could not be written to disk.
func (r *Replica) compact(upTo uint64) bool {
	defer r.snapshot.Notify()
	if semaphore := r.cfg.SnapshotSlots; semaphore != nil && r.cfg.Store != nil {
		select {
		case semaphore <- struct{}{}:
			defer func() { <-semaphore }()
		case <-r.halted:
			return true
		}
	}
	last, _ := r.log.LastIndex()
	trailing := min(r.log.retained(), last-min(last, upTo))
	if r.alone() && r.cfg.Store != nil {
		trailing = min(trailing, 1) // there are no followers, and a shorter log delays the next snapshot
	}
	r.reload(func(c *raft.ReloadableConfig) { c.TrailingLogs = trailing })
	err := r.takeSnapshot()
	if err == nil {
		r.compactions.Add(1)
		return true
	}
	if errors.Is(err, raft.ErrNothingNewToSnapshot) || errors.Is(err, raft.ErrRaftShutdown) {
		return true
	}
	r.cfg.Logger.Warn("log not compacted", "group", r.cfg.Group, "error", err)
	return r.cfg.Store == nil
}

// takeSnapshot asks raft to take a snapshot, and waits until raft has recorded it.
func (r *Replica) takeSnapshot() error {
	defer r.snaps.recorded()
	return r.raft.Snapshot().Error()
}

// reload changes raft's settings.
func (r *Replica) reload(change func(*raft.ReloadableConfig)) {
	r.reloading.Lock()
	defer r.reloading.Unlock()
	settings := r.raft.ReloadableConfig()
	change(&settings)
	if err := r.raft.ReloadConfig(settings); err != nil {
		r.cfg.Logger.Error("raft settings not changed", "group", r.cfg.Group, "error", err)
	}
}

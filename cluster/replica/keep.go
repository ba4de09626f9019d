package replica

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// enqueueTimeout is how long raft's main loop may take to accept an entry. It
// is far above what it ever takes; when it passes, nothing has happened.
const enqueueTimeout = 2 * time.Second

// compactPause follows a snapshot that failed, as on a disk without room: each try may
// write until nothing is left for entries that can't wait.
const compactPause = 10 * time.Second

// keep keeps the log within its budget, until Close.
func (r *Replica) keep() {
	for {
		done := false
		select {
		case <-r.log.due():
			if !r.log.isFull() { // the snapshot before has made room since
				r.snapshot.Ring()
				continue
			}
			done = r.compact(0)
		case <-r.nudge:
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

// compact takes a snapshot, which costs nothing without a store, and drops the log
// up to it but for its newest part, from which a follower that is behind catches up:
// further behind it is sent the whole state. It returns false if the disk did not take the
// snapshot. Entries up to upTo go in any case.
func (r *Replica) compact(upTo uint64) bool {
	defer r.snapshot.Ring()
	if turn := r.cfg.SnapshotTurn; turn != nil && r.cfg.Store != nil {
		select {
		case turn <- struct{}{}:
			defer func() { <-turn }()
		case <-r.halted:
			return true
		}
	}
	last, _ := r.log.LastIndex()
	trailing := min(r.log.rest(), last-min(last, upTo))
	if r.alone() && r.cfg.Store != nil {
		trailing = min(trailing, 1) // no follower needs more, and the next snapshot comes later
	}
	r.reload(func(c *raft.ReloadableConfig) { c.TrailingLogs = trailing })
	err := r.takeMark()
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

// takeMark has raft take a snapshot, which is a mark here.
func (r *Replica) takeMark() error {
	defer r.snaps.marked()
	return r.raft.Snapshot().Error()
}

// setPace sets how often a leader sends heartbeats, and how long a follower
// waits for them: raft derives both from one setting.
func (r *Replica) setPace(leads bool) {
	pace := silence
	if leads {
		pace = leaderPace
	}
	r.reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout, c.ElectionTimeout = pace, pace })
}

// campaigns has a candidate that asks for votes wait longer for them if it has to
// ask again, until it has led. raft has begun to wait for those it asks for now.
func (r *Replica) campaigns() {
	if on := r.torn.raft.Load(); r.cfg.Store != nil && on != nil && on.State() == raft.Candidate {
		r.reload(func(c *raft.ReloadableConfig) { c.ElectionTimeout = diskBallot })
	}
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

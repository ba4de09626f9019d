package replica

import (
	"time"

	"github.com/hashicorp/raft"
)

// heartbeatInterval is the time between two heartbeats to a follower. raft asks for one every tenth to fifth of electionTimeout.
const heartbeatInterval = time.Second / 6

// isHeartbeat reports whether req comes from raft's heartbeat routine (replication.go, v1.8.0).
func isHeartbeat(req *raft.AppendEntriesRequest) bool {
	return req.PrevLogEntry == 0 && req.LeaderCommitIndex == 0 && len(req.Entries) == 0
}

// awaitHeartbeat holds a heartbeat until the clock shows the next multiple of heartbeatInterval. All groups on all nodes then send
// theirs together, and an idle process wakes once for them. It never waits beyond heartbeatInterval after the previous heartbeat,
// so neither a slow response nor a clock that is set can lengthen the gap.
func (t *transport) awaitHeartbeat(addr raft.ServerAddress) {
	now := time.Now()
	t.mu.Lock()
	due := t.nextHeartbeat[addr]
	t.mu.Unlock()
	if now.Before(due) {
		timer := time.NewTimer(due.Sub(now))
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-t.streams.ended:
		}
		now = time.Now()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.nextHeartbeat[addr] = now.Add(untilMultiple(now, heartbeatInterval))
}

// untilMultiple returns the time from now until the clock shows the next multiple of d.
func untilMultiple(now time.Time, d time.Duration) time.Duration {
	return now.Truncate(d).Add(d).Sub(now.Round(0))
}

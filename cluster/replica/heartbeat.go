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
	t.mu.Lock()
	timer := t.heartbeatTimers[addr]
	delete(t.heartbeatTimers, addr) // the routine of an earlier term may still run, and a timer wakes only one
	t.mu.Unlock()
	if timer != nil {
		select {
		case <-timer.C:
		case <-t.streams.ended:
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.heartbeatTimers[addr] = time.NewTimer(t.untilMultiple(heartbeatInterval, 0))
}

// untilMultiple returns the time until the clock shows a multiple of d, and more than least.
func (t *transport) untilMultiple(d, least time.Duration) time.Duration {
	if t.now == nil {
		return d
	}
	from := t.now().Round(0).Add(least)
	return least + from.Truncate(d).Add(d).Sub(from)
}

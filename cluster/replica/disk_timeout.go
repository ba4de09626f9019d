package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// diskTimeout is how long a leader waits for its disk before it checks whether the other voters could
// elect a leader, and the interval of further checks. A disk under load may take a second for an fsync.
const diskTimeout = 1500 * time.Millisecond

// syncsPerWrite bounds the fsyncs that one write of the log waits for, as when it begins a file after a compaction.
const syncsPerWrite = 8

// MaxSyncTime is the longest fsync that any wait allows for.
const MaxSyncTime = 2 * time.Second

// syncTime returns how long an fsync now takes on the node of a replica, up to MaxSyncTime.
func (r *Replica) syncTime(id string) time.Duration { return min(r.cfg.SyncTime(id), MaxSyncTime) }

// errDiskStalled makes raft step down. Otherwise heartbeats would continue while the main loop waits
// for the disk, and no follower would start an election. It does not park the replica.
var errDiskStalled = errors.New("the disk stands still, and others can lead")

// writeWithTimeout is like write, but returns errDiskStalled after diskTimeout if the other voters can
// elect a leader. If the write succeeds later, it is undone before the next write. A crash in between
// leaves an uncommitted entry, as any proposal with an unknown outcome may.
func (l *diskLog) writeWithTimeout(logs []*raft.Log) error {
	written, late := make(chan error), make(chan struct{})
	l.owner.running.Go(func() { // ends with the write, which Close waits for
		l.writeMu <- struct{}{}
		defer func() { <-l.writeMu }()
		select {
		case <-late:
			return
		default:
		}
		err := l.store.StoreLogs(logs)
		select {
		case written <- err:
		case <-late:
			if err == nil {
				l.store.DeleteRange(logs[0].Index, logs[len(logs)-1].Index) // if this fails, the next write reports the error
			}
		}
	})
	l.owner.trans.answered() // discard responses from before this write
	ticker := time.NewTicker(diskTimeout)
	defer ticker.Stop()
	for waited := diskTimeout; ; waited += diskTimeout {
		select {
		case err := <-written:
			return err
		case <-ticker.C:
			if l.owner.othersCanElect(waited) {
				close(late)
				return errDiskStalled
			}
		}
	}
}

// mayAbandon reports whether this replica is the leader and may give up storing these entries. It must
// not give up a configuration, because raft adopts one whether or not it was stored. Without two other members nobody could
// take over, so the write needs no goroutine of its own.
func (r *Replica) mayAbandon(logs []*raft.Log) bool {
	lead := r.gaps.raft.Load()
	_, members := r.members.latest()
	return len(members) > 2 && lead != nil && lead.State() == raft.Leader &&
		!slices.ContainsFunc(logs, func(log *raft.Log) bool { return log.Type == raft.LogConfiguration })
}

// othersCanElect reports whether the other voters that have responded since the last call are a majority.
// A voter does not count if its own disk could need as long as this replica has waited.
func (r *Replica) othersCanElect(waited time.Duration) bool {
	responded := r.trans.answered()
	_, members := r.members.latest()
	voters, reachable := 0, 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		if responded[raft.ServerID(m.ID)] && syncsPerWrite*r.syncTime(m.ID) < waited {
			reachable++
		}
	}
	return reachable > voters/2
}

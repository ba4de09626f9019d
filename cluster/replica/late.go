package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// diskTimeout is how long a leader waits for its disk before it checks whether the other voters could
// elect a leader, and the interval of further checks. A disk under load may take a second for an fsync.
const patience = 1500 * time.Millisecond

// errDiskStalled makes raft step down. Otherwise heartbeats would continue while the main loop waits
// for the disk, and no follower would start an election. It does not park the replica.
var errDiskStalled = errors.New("the disk stands still, and others can lead")

// writeWithTimeout is like write, but returns errDiskStalled after diskTimeout if the other voters can
// elect a leader. If the write succeeds later, it is undone before the next write. A crash in between
// leaves an uncommitted entry, as any proposal with an unknown outcome may.
func (l *diskLog) writeInTime(logs []*raft.Log) error {
	written, late := make(chan error), make(chan struct{})
	l.owner.running.Go(func() { // ends with the write, which Close waits for
		l.turn <- struct{}{}
		defer func() { <-l.turn }()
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
				l.store.DeleteRange(logs[0].Index, logs[len(logs)-1].Index) //nolint:errcheck // the next write meets the same
			}
		}
	})
	l.owner.others() // discard responses from before this write
	look := time.NewTicker(patience)
	defer look.Stop()
	for {
		select {
		case err := <-written:
			return err
		case <-look.C:
			if l.owner.others() {
				close(late)
				return errDiskStalled
			}
		}
	}
}

// mayAbandon reports whether this replica is the leader and may give up storing these entries. It must
// not give up a configuration, because raft adopts one whether or not it was stored.
func (r *Replica) mayLeave(logs []*raft.Log) bool {
	lead := r.torn.raft.Load()
	return lead != nil && lead.State() == raft.Leader &&
		!slices.ContainsFunc(logs, func(log *raft.Log) bool { return log.Type == raft.LogConfiguration })
}

// othersCanElect reports whether the other voters that have responded since the last call are a majority.
func (r *Replica) others() bool {
	heard := r.trans.answered()
	_, members := r.members.latest()
	voters, there := 0, 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		if voters++; heard[raft.ServerID(m.ID)] {
			there++
		}
	}
	return there > voters/2
}

package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// patience is how long a leader waits for its disk before it looks whether others
// could lead, and again each time nobody could. A disk under load may take a
// second for an fsync.
const patience = 1500 * time.Millisecond

// errDiskStalled has raft give up its lead: heartbeats go on beside a main loop
// that waits for the disk, so nobody else would ever stand for election. It
// parks nobody.
var errDiskStalled = errors.New("the disk stands still, and others can lead")

// writeInTime is write for a leader that others can do without. What comes onto
// the disk after all is taken back before anything else is written; a crash in
// between leaves an entry that was never committed, like any unknown outcome.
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
	l.owner.others() // who answered before this does not count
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

// mayLeave reports whether this replica leads and these entries can be left
// behind. raft takes a configuration for the latest whether it was stored or
// not, so these are always waited for.
func (r *Replica) mayLeave(logs []*raft.Log) bool {
	lead := r.torn.raft.Load()
	return lead != nil && lead.State() == raft.Leader &&
		!slices.ContainsFunc(logs, func(log *raft.Log) bool { return log.Type == raft.LogConfiguration })
}

// others reports whether enough voters have answered this leader since the last
// call to elect another one without it.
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

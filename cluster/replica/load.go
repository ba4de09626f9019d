package replica

import (
	"math"

	"github.com/hashicorp/raft"
)

// load fills the memory from the disk, where the log may be longer than the
// budget allows: the disk gives up whole files only, and the budget may have been
// larger. What the snapshot holds goes first, as in compact; the rest has to fit.
func (l *durableLog) load(members *roster) error {
	snapshots, err := l.store.Snapshots().List()
	if err != nil {
		return err
	}
	held := uint64(0)
	if len(snapshots) > 0 {
		held = snapshots[0].Index
	}
	begins := uint64(0)
	l.limit = math.MaxInt
	bounds := l.bounds
	err = l.store.Replay(func(log *raft.Log) error {
		found, err := configurationsIn([]*raft.Log{log})
		if err != nil {
			return err
		}
		members.stored(found)
		if begins == 0 {
			begins = log.Index
		}
		if err := l.memLog.StoreLog(log); err != nil {
			return err
		}
		if used, _ := l.size(); used < bounds.full {
			return nil
		}
		if first, _ := l.FirstIndex(); first > held {
			return nil
		}
		return l.memLog.DeleteRange(0, min(held, log.Index-l.trailing(bounds.rest)))
	})
	if err != nil {
		return err
	}
	used, _ := l.size()
	l.limit = max(2*l.budget, used+l.budget) // a leader stores an entry before it takes a snapshot
	if first, _ := l.FirstIndex(); first > begins {
		return l.store.DeleteRange(begins, first-1) // both must begin alike
	}
	return nil
}

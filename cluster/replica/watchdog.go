package replica

import (
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// watchEvery is the interval of the watchdog: a second, as a multiple of the heartbeats' interval.
const watchEvery = 6 * heartbeatInterval

// gapChecks is how many of the watchdog's checks must find that a follower lacks entries, with none
// stored in between, before the replica is parked.
const gapChecks = 3

// stuckProbes is how many consecutive probes raft must refuse because of a transfer before the replica
// is parked. More than three election timeouts pass between the first and the third.
const stuckProbes = 3

var (
	errTransferStuck = errors.New("transfer stuck: the leader refuses all entries for the sake of a transfer that never ends")
	errLogGap        = errors.New("log torn: raft takes entries for stored that are not in the log, and gets no further")
)

// watchdog runs the replica's periodic checks until it halts. It closes stalled connections, and detects
// the states from which raft never recovers by itself.
func (r *Replica) watchdog() {
	timer := time.NewTimer(watchEvery)
	defer timer.Stop()
	for {
		select {
		case <-timer.C:
		case <-r.halted:
			return
		}
		// All replicas check at the same moment, which wakes an idle process once. Two checks are at least half an interval apart.
		timer.Reset(r.trans.untilMultiple(watchEvery, watchEvery/2))
		r.streams.sweep()
		r.raftLog.tick()
		r.watchDisk()
		r.log.tick()
		r.watchTransfer()
		r.shortenElectionTimeout()
		if r.forgetting.Load() && len(r.forgetTick) == 0 {
			r.forgetTick <- struct{}{} // cannot block, since this is the only sender
		}
		if r.gaps.poll() {
			r.steps.parkOnGap(errLogGap)
		}
	}
}

// watchTransfer proposes an empty entry as a probe if raft refused the leader's last request because of a leadership transfer. If
// raft keeps refusing (raft issue 696), watchTransfer parks the replica, which then has to be replaced.
func (r *Replica) watchTransfer() {
	if !r.refused.Load() || r.raft.State() != raft.Leader {
		r.stuck.Store(0)
		return
	}
	if r.probing.Swap(true) {
		return
	}
	// The goroutine ends when raft responds, which Close makes it do.
	r.running.Go(func() {
		defer r.probing.Store(false)
		if err := r.barrier(); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			r.stuck.Store(0)
		} else if r.stuck.Add(1) >= stuckProbes {
			r.steps.parkStuck(errTransferStuck)
		}
	})
}

// gapDetector detects a follower whose log lacks entries that raft believes it has. After installing a
// snapshot, or after a failed append, raft can keep the last index of entries that are gone. It then
// rejects every append and is sent snapshots without end (raft issue 697).
type gapDetector struct {
	raft   atomic.Pointer[raft.Raft] // nil until raft has started
	misses atomic.Uint64             // reads of entries that should have been in the log
	stored atomic.Uint64             // batches of entries stored

	// Only the watchdog uses these: the counters at its last check.
	seenMisses, seenStored uint64
	gapsSeen               int
}

// missing returns the error for a read of an entry that is not in the log, usually raft.ErrLogNotFound.
// If raft is about to apply the entry, that error would make it panic. missing then returns another
// error, so that the guard parks the replica and ends the goroutine.
func (t *gapDetector) missing(index uint64) error {
	r := t.raft.Load()
	if r == nil {
		return raft.ErrLogNotFound
	}
	if index > r.AppliedIndex() && index <= r.CommitIndex() {
		return fmt.Errorf("entry %d is committed and not in the log", index)
	}
	if index <= r.LastIndex() && r.State() != raft.Leader { // a leader also asks for entries that it has compacted
		t.misses.Add(1)
	}
	return raft.ErrLogNotFound
}

// poll is called once a second, and reports whether the gap is permanent.
func (t *gapDetector) poll() bool {
	misses, stored := t.misses.Load(), t.stored.Load()
	switch {
	case stored != t.seenStored:
		t.gapsSeen = 0
	case misses != t.seenMisses:
		t.gapsSeen++
	}
	t.seenMisses, t.seenStored = misses, stored
	return t.gapsSeen >= gapChecks
}

package replica

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom"
	"cloakroom/cluster/disk/disktest"
)

// newIdleGroup returns a group and its leader, which has every follower's answer to its last entry. Only such followers
// get the next entry early. All entries of a test fit into one segment, because a new segment takes two syncs.
func newIdleGroup(t *testing.T, names ...string) (*durable, *peer) {
	t.Helper()
	d := newDurableWithSegments(t, 256<<10, nil, names...)
	leader := d.peers[names[0]]
	d.write(leader, 50)
	d.same(names...)
	synctest.Wait()
	return d, leader
}

func TestAWriteWaitsForOneSyncInsteadOfTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const sync = 20 * time.Millisecond
		d, a := newIdleGroup(t, "a", "b", "c")
		d.delaySyncs(sync, "a", "b", "c")
		for i := range 10 {
			began := time.Now()
			d.write(a, 50)
			if took := time.Since(began); took < sync || took >= 2*sync {
				t.Errorf("write %d took %v, with syncs of %v", i, took, sync)
			}
			synctest.Wait() // for the second follower's answer
		}
		d.same("a", "b", "c")
	})
}

func TestNothingCommitsBeforeTheLeaderHasSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, a := newIdleGroup(t, "a", "b", "c")
		before := a.Progress()
		lift := stall(d.disks["a"])
		written := make(chan struct{})
		go func() {
			defer close(written)
			d.write(a, 50)
		}()
		<-time.After(stalled / 2)
		for _, name := range []string{"b", "c"} {
			if got := d.peers[name].Progress().Last; got != before.Last+1 {
				t.Errorf("the log of %s ends at %d, want %d", name, got, before.Last+1)
			}
		}
		for name, p := range d.peers {
			if got := p.Progress().Commit; got > before.Commit {
				t.Errorf("%s has committed entry %d", name, got)
			}
		}
		lift()
		<-written
		d.same("a", "b", "c")
	})
}

func TestAnEntryThatOnlyFollowersHaveStoredReachesItsFormerLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, a := newIdleGroup(t, "a", "b", "c")
		before := a.Progress()
		d.disks["a"].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Write && strings.Contains(op.Path, ".seg") {
				return syscall.ENOSPC
			}
			return nil
		})
		if _, _, err := a.Apply(d.entry(50)); !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			t.Fatalf("got %v, want outcome unknown", err)
		}
		d.acked = append(d.acked, d.next) // both followers have it, so the next leader commits it
		synctest.Wait()
		d.disks["a"].Before(nil)
		d.await("another one leads", func() bool { return d.peers["b"].Leads() || d.peers["c"].Leads() })
		d.write(d.leader(), 50)
		d.leader().ProposeNoop()
		d.same("a", "b", "c")
		if got := a.log.term(before.Last + 1); got != before.Term {
			t.Errorf("the entry has term %d, want %d", got, before.Term)
		}
	})
}

func TestARemovedVoterGetsNoEarlyRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, a := newIdleGroup(t, "a", "b", "c", "d")
		removed := d.peers["d"]
		index, _, err := a.Members()
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Remove(t.Context(), removed.self.ID, index); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		last := removed.Progress().Last
		d.write(a, 50)
		synctest.Wait()
		if got := removed.Progress().Last; got != last {
			t.Errorf("its log has grown from %d to %d", last, got)
		}
	})
}

// raft can repeat an entry after the next one was sent early, so the answers arrive out of order.
func TestALateAnswerDoesNotMoveAFollowerBack(t *testing.T) {
	var trans transport
	for _, index := range []uint64{8, 7} {
		req := &raft.AppendEntriesRequest{Term: 2, Entries: []*raft.Log{{Index: index, Term: 2}}}
		trans.noteAnswer("b", "at-b", req, &raft.AppendEntriesResponse{Success: true})
	}
	if got := trans.notices.followers["b"].notice.PrevLogEntry; got != 8 {
		t.Errorf("the follower is known to have entry %d, want 8", got)
	}
}

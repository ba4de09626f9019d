package replica

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func withLargeLog(c *Config) { c.LogBudget = 64 << 20 }

// withLaggingFollower returns a group whose follower c is down and lacks 2 MB of entries, and
// the index of the first one. The leader a has been idle since.
func withLaggingFollower(t *testing.T) (d *durable, missed uint64) {
	d = newDurable(t, withLargeLog, "a", "b", "c")
	a := d.peers["a"]
	d.kill("c")
	missed = d.write(a, 20<<10)
	for range 99 {
		d.write(a, 20<<10)
		if memory := a.Status().LogMapped; memory > followerTail+(50<<10) {
			t.Fatalf("the leader has %d bytes of its log in memory", memory)
		}
	}
	<-time.After(2 * watchEvery)
	return d, missed
}

func TestALaggingFollowerCatchesUpFromTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := withLaggingFollower(t)
		for _, name := range []string{"a", "b"} {
			if s := d.peers[name].Status(); s.LogBytes < 2e6 || s.LogMapped > 21<<10 {
				t.Errorf("%s: got %d of %d bytes in memory, want one entry of 100", name, s.LogMapped, s.LogBytes)
			}
		}
		c := d.start("c", nil)
		d.same("a", "b", "c")
		if n := c.loaded(); n > 0 {
			t.Errorf("the follower was sent %d snapshots", n)
		}
	})
}

// The leader's state is intact, so it must neither send the damaged entry nor stop.
func TestADamagedEntryIsReplacedByASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, _ := withLaggingFollower(t)
		a, fsys := d.peers["a"], d.disks["a"]
		for _, name := range fsys.Files() {
			if strings.HasSuffix(name, ".seg") && len(fsys.Peek(name)) > 20<<10 {
				fsys.Poke(name, 1000, []byte("changed"))
				break
			}
		}
		c := d.start("c", nil)
		d.same("a", "b", "c")
		if parked := a.Status().Parked; parked != "" || c.loaded() == 0 {
			t.Fatalf("parked: %q; the follower was sent %d snapshots", parked, c.loaded())
		}
		d.await("the leader has replaced its files", func() bool { d.write(a, 50); return a.Forgotten() > 0 })
		d.kill("a")
		d.start("a", nil) // which checks every file
		d.same("a", "b", "c")
	})
}

func TestForgottenEntriesAreNotReadBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d, old := withLaggingFollower(t)
		a := d.peers["a"]
		var entry raft.Log
		if err := a.log.GetLog(old, &entry); err != nil {
			t.Fatal(err)
		}
		a.Forget()
		d.await("it has forgotten", func() bool { d.write(a, 50); return a.Forgotten() > 0 })
		for index := old; index <= a.Forgotten(); index++ {
			if err := a.log.GetLog(index, &entry); err != raft.ErrLogNotFound {
				t.Fatalf("entry %d: got %v, want not found", index, err)
			}
		}
	})
}

// A batcher fills the same buffer for each entry.
func TestTheLogDoesNotShareTheProposersBuffer(t *testing.T) {
	d := newDurable(t, nil, "a")
	data := d.entry(100)
	want := bytes.Clone(data)
	index, _, err := d.peers["a"].Apply(data)
	if err != nil {
		t.Fatal(err)
	}
	clear(data)
	entry := raft.Log{Index: index, Term: d.peers["a"].Term()}
	if err := d.peers["a"].fsm.read(&entry); err != nil || !bytes.Equal(entry.Data, want) {
		t.Errorf("got %x, %v, want %x", entry.Data, err, want)
	}
}

func TestAGrowingStateTakesNoSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, entries = 100 << 10, 40
		var state atomic.Int64
		d := newDurable(t, func(c *Config) { withLargeLog(c); c.StateSize = state.Load }, "a")
		a := d.peers["a"]
		for range entries {
			state.Add(size)
			d.write(a, size)
		}
		synctest.Wait()
		if s := a.Status(); s.Compactions > 0 || s.LogBytes < minThreshold {
			t.Errorf("new records: got %d snapshots and a log of %d bytes", s.Compactions, s.LogBytes)
		}
		for range 3 * entries {
			d.write(a, size)
			synctest.Wait()
			if used := a.Status().LogBytes; int64(used) > state.Load()*5/2 {
				t.Fatalf("replaced records: a log of %d bytes for a state of %d", used, state.Load())
			}
		}
	})
}

func TestALongLogGetsOneSnapshotWhenTheWritesEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, func(c *Config) { withLargeLog(c); c.StateSize = func() int64 { return 4 << 20 } }, "a")
		a := d.peers["a"]
		for _, phase := range []struct {
			name          string
			size          int
			wantSnapshots uint64
		}{{"a short log", 100 << 10, 0}, {"idle", 50, 0}, {"an import", 250 << 10, 0}, {"idle after it", 50, 1}, {"still idle", 50, 1}} {
			for range 4 * idleAfter {
				d.write(a, phase.size)
				<-time.After(watchEvery / 2)
			}
			if got := a.Status().Compactions; got != phase.wantSnapshots {
				t.Fatalf("%s: %d snapshots", phase.name, got)
			}
		}
	})
}

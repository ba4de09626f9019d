package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/cluster/wal"
)

// The logs of these tests are many times their budget.
const growingBudget, growingEntry = minLogBudget, 8 << 10

// growing returns a group whose logs grow with their states. Each of the first records entries adds three quarters of its
// size to the state, as in an import. Later ones replace records.
func growing(t *testing.T, records int, names ...string) *durable {
	return newDurable(t, func(c *Config) {
		const record = growingEntry * 3 / 4
		machine := c.Machine.(*ledger)
		c.LogBudget = growingBudget
		c.GrowLog = true
		c.StateSize = func() int64 {
			machine.mu.Lock()
			defer machine.mu.Unlock()
			return int64(min(len(machine.ids), records) * record)
		}
	}, names...)
}

// fill writes n entries, and lets each finish the snapshot that it causes.
func (d *durable) fill(n, size int) {
	for range n {
		d.write(d.leader(), size)
		synctest.Wait()
	}
}

func TestAnImportIntoAGrowingLogTakesOneSnapshotAtItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 100, "a")
		a := d.peers["a"]
		d.fill(100, growingEntry)
		if n := a.Status().Compactions; n > 0 {
			t.Errorf("the import took %d snapshots", n)
		}
		<-time.After(2 * idleAfter * watchEvery)
		if s := a.Status(); s.Compactions != 1 || s.LogBytes > growingBudget {
			t.Errorf("after the import: got %d snapshots and a log of %d bytes, want one and a short log", s.Compactions, s.LogBytes)
		}
	})
}

// Otherwise every later start would apply half of the records from the log.
func TestAnImportThatDoublesTheStateEndsWithASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 200, "a")
		for i := range 2 {
			d.fill(100, growingEntry)
			<-time.After(2 * idleAfter * watchEvery)
			a := d.peers["a"]
			if used := a.Status().LogBytes; int64(used) > a.cfg.StateSize()/3 {
				t.Errorf("import %d has left a log of %d bytes", i+1, used)
			}
		}
	})
}

func TestUpdatesGetSnapshotsInProportionToTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 120, "a")
		d.fill(120, growingEntry)
		<-time.After(2 * idleAfter * watchEvery)
		d.kill("a") // the new replica must not take the restored records for new ones
		a := d.start("a", nil)
		state := int(a.cfg.StateSize())
		for range 100 {
			d.fill(1, growingEntry)
			if used := a.Status().LogBytes; used > state/3 {
				t.Fatalf("a log of %d bytes for a state of %d", used, state)
			}
		}
		if n := a.Status().Compactions; n != 3 {
			t.Errorf("got %d snapshots for updates of the state's size, want 3", n)
		}
	})
}

func TestSmallEntriesGetTheirSnapshotSooner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 100, "a")
		d.fill(100, growingEntry)
		<-time.After(2 * idleAfter * watchEvery)
		d.fill(400, 100) // a tenth of the state's size
		if n := d.peers["a"].Status().Compactions; n != 2 {
			t.Errorf("got %d snapshots, want one after the import and one since", n)
		}
	})
}

func TestWritesToAGrowingLogWaitOnlyAtTwiceTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 100, "a")
		d.kill("a")
		turn := make(chan struct{}, 1)
		turn <- struct{}{} // as if another replica wrote a long snapshot
		a := d.start("a", func(c *Config) { c.SnapshotSlots = turn })
		d.await("it leads", a.Leads)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		for a.AwaitSpace(ctx) == nil {
			d.write(a, growingEntry)
		}
		if over := a.Status().LogBytes - 2*int(a.cfg.StateSize()); over < 0 || over > 2*growingEntry {
			t.Errorf("writes waited at a log of %d bytes, for a state of %d", a.Status().LogBytes, a.cfg.StateSize())
		}
		<-turn
		d.write(a, growingEntry)
	})
}

func TestAGrownLogIsShortenedBeforeTheDiskIsNearlyFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 1000, "a")
		a := d.peers["a"]
		d.fill(50, growingEntry)
		d.disks["a"].SetFree(wal.DefaultFloor + uint64(a.cfg.StateSize()))
		<-time.After(2 * watchEvery)
		if s := a.Status(); s.Compactions != 1 || s.LogBytes > growingBudget || a.Full() {
			t.Errorf("got %d snapshots and a log of %d bytes; the disk is nearly full: %v", s.Compactions, s.LogBytes, a.Full())
		}
	})
}

func TestForgetShortensAGrownLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 1000, "a", "b")
		a := d.peers["a"]
		d.fill(50, growingEntry)
		erased := a.Progress().Last
		a.Forget()
		d.await("it has forgotten", func() bool { d.write(a, growingEntry); <-time.After(watchEvery); return a.Forgotten() > 0 })
		if first, _ := a.log.FirstIndex(); first != 0 && first <= erased {
			t.Errorf("the log begins at %d, want after %d", first, erased)
		}
	})
}

// A snapshot of a part would slow the start down, and be outdated at once.
func TestAStartTakesNoSnapshotWhileItReplays(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 1000, "a")
		d.fill(100, growingEntry)
		d.kill("a")
		gate := make(chan struct{})
		a := d.start("a", func(c *Config) { c.Machine.(*ledger).gate.Store(&gate) })
		for range 90 {
			gate <- struct{}{}
			<-time.After(watchEvery)
		}
		if a.Status().Compactions > 0 || len(a.log.due()) > 0 {
			t.Error("a snapshot was asked for")
		}
		close(gate)
		<-time.After(2 * watchEvery) // the node's other replicas may still be replaying
		if a.Status().Compactions > 0 {
			t.Error("a snapshot was taken at once")
		}
		d.await("it takes one after a pause", func() bool { return a.Status().Compactions == 1 })
	})
}

func TestANewFollowerTakesAGrownLogFasterThanItAppliesIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 1000, "a")
		d.fill(100, growingEntry)
		gate := make(chan struct{})
		b := d.start("b", func(c *Config) { c.Machine.(*ledger).gate.Store(&gate) })
		defer close(gate)
		d.add(b)
		d.await("it has the whole log", func() bool { return b.Progress().Last == d.peers["a"].Progress().Last })
	})
}

// The writes during the transfer exceed the whole budget, and the leader takes a snapshot meanwhile.
func TestAFollowerCatchesUpAfterALongSnapshotUnderWrites(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 200, "a", "b", "c")
		a := d.peers["a"]
		d.kill("c")
		d.fill(200, growingEntry)
		<-time.After(2 * idleAfter * watchEvery)
		for a.Status().LogBytes < int(a.cfg.StateSize())/4 {
			d.fill(1, growingEntry)
		}
		loading, written := make(chan struct{}, 10), make(chan struct{})
		c := d.start("c", func(c *Config) {
			c.Machine.(*ledger).load = func() { loading <- struct{}{}; <-written }
		})
		<-loading
		before := a.Status().Compactions
		d.fill(13, growingEntry)
		close(written)
		if a.Status().Compactions == before {
			t.Error("the leader took no snapshot: the test shows nothing")
		}
		d.fill(20, growingEntry)
		d.same("a", "b", "c")
		if n := c.loaded(); n != 1 {
			t.Errorf("the follower was sent %d snapshots, want 1", n)
		}
	})
}

// seeded restarts the only replica on an empty disk, from its state, as a restore does.
func (d *durable) seeded(name string) *peer {
	d.t.Helper()
	old := d.peers[name]
	index := old.AppliedIndex()
	d.kill(name)
	delete(d.disks, name)
	return d.start(name, func(c *Config) {
		c.Machine.(*ledger).ids = old.ledger.all()
		c.Seed = index
		if err := WriteSeed(*c); err != nil {
			d.t.Fatal(err)
		}
	})
}

func TestARestoredReplicaTakesSnapshotsBeforeItsWritersWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 120, "a")
		d.fill(120, growingEntry)
		a := d.seeded("a")
		d.await("it leads", a.Leads)
		state := int(a.cfg.StateSize())
		for range 300 {
			d.fill(1, growingEntry)
			if used := a.Status().LogBytes; used > state/3 {
				t.Fatalf("a log of %d bytes for a state of %d", used, state)
			}
		}
	})
}

// Here the replica takes the whole state for new records, so it expects no snapshot before the log is much longer.
func TestWritersGetASnapshotEvenIfTheGrowthOfTheStateIsMisjudged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := growing(t, 120, "a")
		d.fill(120, growingEntry)
		a := d.seeded("a")
		d.await("it leads", a.Leads)
		a.fsm.snapshotState.Store(-a.cfg.StateSize())
		d.fill(300, growingEntry)
		if a.Status().Compactions == 0 {
			t.Error("no snapshot was taken")
		}
	})
}

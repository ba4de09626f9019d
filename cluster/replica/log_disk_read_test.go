package replica

import (
	"runtime"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom/cluster/disk/disktest"
)

// heapBytes returns the size of the live heap.
func heapBytes() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// withLongLog returns a group whose replica a has been killed. Its log has 100 entries of size bytes, and no snapshot.
func withLongLog(t *testing.T, size int) *durable {
	d := newDurable(t, func(c *Config) { withLargeLog(c); c.StateSize = func() int64 { return 1 << 30 } }, "a")
	for range 100 {
		d.write(d.peers["a"], size)
	}
	<-time.After(2 * time.Second) // a start writes the entries of the last second again
	d.kill("a")
	return d
}

// startPaused starts a replica whose machine applies nothing until resume is called.
func (d *durable) startPaused(name string) (p *peer, resume func()) {
	machine, gate := &ledger{}, make(chan struct{})
	machine.gate.Store(&gate)
	return d.start(name, func(c *Config) { c.Machine = machine }), func() { close(gate) }
}

func TestAStartDoesNotLoadItsLogIntoMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := withLongLog(t, 100<<10)
		a, resume := d.startPaused("a")
		d.await("raft has queued all entries", func() bool { return a.raft.AppliedIndex() > 100 })
		if p := a.Progress(); p.Applied > 3 {
			t.Errorf("entry %d counts as applied, before the first command", p.Applied)
		}
		replaying := heapBytes()
		resume()
		d.same("a")
		<-time.After(2 * watchEvery)
		if held := replaying - heapBytes(); held > 2<<20 {
			t.Errorf("a log of %d bytes took %d of the heap", a.Status().LogBytes, held)
		}
	})
}

func TestASlowFollowerKeepsItsBacklogOnDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, func(c *Config) { withLargeLog(c); c.StateSize = func() int64 { return 1 << 30 } }, "a", "b")
		d.kill("b")
		b, resume := d.startPaused("b")
		for range 25 {
			d.proposeUntilAcked(250 << 10)
		}
		if s := b.Status(); s.LogBytes < 6e6 || s.LogMapped > maxTail {
			t.Errorf("got %d of %d bytes in memory, want at most %d", s.LogMapped, s.LogBytes, maxTail)
		}
		resume()
		d.same("a", "b")
	})
}

func TestAStartReadsSmallEntriesTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := withLongLog(t, 50)
		_, resume := d.startPaused("a")
		reads := 0
		synctest.Wait()
		d.disks["a"].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Read && strings.HasSuffix(op.Path, ".seg") {
				reads++
			}
			return nil
		})
		resume()
		d.same("a")
		d.disks["a"].Before(nil)
		if reads > 5 {
			t.Errorf("100 small entries took %d reads", reads)
		}
	})
}

// The entry must not be skipped, and a disk error is no reason to give up the replica's identity.
func TestAnEntryThatCannotBeReadForTheMachineParks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := withLongLog(t, 1000)
		a, resume := d.startPaused("a")
		synctest.Wait()
		fail(d.disks["a"], disktest.Read, syscall.EIO)
		resume()
		d.await("it parks", func() bool { return a.Parked() != nil })
		if err := a.Retired(); err != nil {
			t.Errorf("retired: %v", err)
		}
		d.kill("a")
		d.start("a", nil)
		d.same("a")
	})
}

// Each removed file costs an fsync, and a leader whose write waits for 1.5 s steps down.
func TestWritesPassWhileALongLogIsDeleted(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it writes 40 MB")
	}
	synctest.Test(t, func(t *testing.T) {
		const removal = 10 * time.Millisecond
		d := withLongLog(t, 400<<10)
		a := d.start("a", nil)
		d.await("it leads", a.Leads)
		d.disks["a"].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Remove && strings.HasSuffix(op.Path, ".seg") {
				<-time.After(removal)
			}
			return nil
		})
		go a.compact(0) // ends before the loop below
		for a.Status().Compactions == 0 {
			began := time.Now()
			d.write(a, 50)
			if files := time.Since(began) / removal; files > 30 {
				t.Errorf("a write waited for the removal of %d files", files)
			}
			<-time.After(removal)
		}
		d.kill("a")
		d.start("a", nil)
		d.same("a")
	})
}

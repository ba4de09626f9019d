package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"path"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/disk/disktest"
	"cloakroom/cluster/wal"
)

// durable is a group whose replicas keep their logs on disks of their own.
type durable struct {
	*group
	disks map[string]*disktest.FS
	boots map[string]uint64
	store map[string]*wal.Store

	segmentSize int
}

func newDurable(t testing.TB, change func(*Config), names ...string) *durable {
	return newDurableWithSegments(t, 16<<10, change, names...)
}

func newDurableWithSegments(t testing.TB, segmentSize int, change func(*Config), names ...string) *durable {
	d := &durable{segmentSize: segmentSize, disks: map[string]*disktest.FS{}, boots: map[string]uint64{}, store: map[string]*wal.Store{}}
	t.Cleanup(func() { // after the replicas are closed
		for _, s := range d.store {
			s.Close()
		}
	})
	d.group = newGroup(t, func(c *Config) {
		name := c.Identity.ID[len("r-"):]
		c.Store = d.open(t, name, c.Identity)
		began := time.Now()
		c.Uptime = func() time.Duration { return time.Since(began) }
		if change != nil {
			change(c)
		}
	}, names...)
	return d
}

// open opens the folder of a replica, or makes it.
func (d *durable) open(t testing.TB, name string, id Identity) *wal.Store {
	t.Helper()
	d.boots[name]++
	conf := wal.Config{FS: d.disks[name], Dir: "/replica", Boot: d.boots[name], SegmentSize: d.segmentSize,
		Identity: wal.Identity{Group: "test", Generation: 1, ID: id.ID, Addr: id.Addr}}
	open := wal.Open
	if d.disks[name] == nil {
		d.disks[name] = disktest.New()
		conf.FS, open = d.disks[name], wal.Create
	}
	s, err := open(conf)
	if err != nil {
		t.Fatalf("store of %s: %v", name, err)
	}
	d.store[name] = s
	return s
}

// kill stops a replica as kill -9 does: its disk keeps all completed writes.
func (d *durable) kill(name string) {
	d.t.Helper()
	left := d.disks[name].Clone()
	d.group.kill(name)
	d.store[name].Close()
	d.disks[name] = left
	for _, other := range d.peers {
		d.net.heal("at-"+name, other.self.Addr)
	}
}

func TestAReplicaAloneGoesOnFromItsDisk(t *testing.T) {
	d := newDurable(t, nil, "a")
	for range 5 {
		for range 200 {
			d.write(d.peers["a"], 100)
		}
		d.kill("a")
		d.start("a", func(c *Config) { c.Bootstrap = true }) // it does not bootstrap again
		d.await("it leads", d.peers["a"].Leads)
		d.same("a")
	}
	if term := d.peers["a"].Term(); term < 6 {
		t.Errorf("term %d after six elections", term)
	}
}

func TestRestartsLoseNothingAcknowledged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names := []string{"a", "b", "c"}
		d := newDurable(t, func(c *Config) { c.LogBudget = 64 << 10 }, names...)
		for round := range 4 {
			for range 150 {
				d.proposeUntilAcked(700) // more than the budget: snapshots are taken
			}
			victim := names[round%3]
			d.kill(victim)
			d.proposeUntilAcked(10)
			d.start(victim, nil)
			d.same(names...)
		}
		for _, name := range names { // all together
			d.kill(name)
		}
		for _, name := range names {
			d.start(name, nil)
		}
		d.proposeUntilAcked(10)
		d.same(names...)
	})
}

// stalled is the duration of an fsync on an overloaded or paused disk.
const stalled = time.Second

// stall makes every fsync of a disk take that long until lift is called.
func stall(fsys *disktest.FS) (lift func()) {
	over := make(chan struct{})
	fsys.Before(func(op disktest.Op) error {
		if op.Kind == disktest.Sync {
			select {
			case <-time.After(stalled):
			case <-over:
			}
		}
		return nil
	})
	return func() { fsys.Before(nil); close(over) }
}

func TestEntriesThatAreAppliedTogetherShareTheirFsyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, nil, "a", "b", "c")
		d.write(d.peers["a"], 50)
		var entries [][]byte
		for range 10 {
			entries = append(entries, d.entry(50))
		}
		lift := stall(d.disks["a"])
		begin := time.Now()
		for i, outcome := range d.peers["a"].ApplyAll(entries) {
			if outcome.Err != nil {
				t.Errorf("entry %d: %v", i, outcome.Err)
			}
		}
		if took := time.Since(begin); took >= 3*stalled {
			t.Errorf("ten entries took %v, want at most two fsyncs", took)
		}
		lift()
		d.same("a", "b", "c")
	})
}

// A briefly stalled disk, on the leader or on a follower, only delays writes. The leader stays the same.
func TestABrieflyStalledDiskCausesNoLeaderChange(t *testing.T) {
	for _, slow := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			d := newDurable(t, nil, "a", "b", "c")
			a := d.peers["a"]
			d.write(a, 50)
			term := a.Term()
			lift := stall(d.disks[slow])
			begin := time.Now()
			for range 5 {
				d.write(a, 50)
			}
			took := time.Since(begin)
			if slow == "a" && took < 2*stalled || slow == "b" && took > stalled {
				t.Errorf("disk of %s stalls: five writes took %v", slow, took)
			}
			<-time.After(5 * time.Second)
			lift()
			if !a.Leads() || a.Term() != term {
				t.Errorf("disk of %s stalls: the lead went over, in term %d after %d", slow, a.Term(), term)
			}
			d.same("a", "b", "c")
		})
	}
}

// A leader whose disk hangs must step down if others could lead. Its heartbeats continue, so no follower would start an election.
func TestALeaderWhoseDiskHangsStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, nil, "a", "b", "c")
		a := d.peers["a"]
		d.write(a, 50)
		back := make(chan struct{})
		d.disks["a"].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Sync {
				select {
				case <-back:
				case <-time.After(time.Minute):
				}
			}
			return nil
		})
		begin := time.Now()
		if _, _, err := a.Apply(d.entry(50)); !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			t.Errorf("got %v, want outcome unknown", err)
		}
		d.await("another one leads", func() bool { return d.peers["b"].Leads() || d.peers["c"].Leads() })
		if took := time.Since(begin); took > 5*time.Second {
			t.Errorf("the group stood still for %v", took)
		}
		for range 5 {
			d.write(d.leader(), 50)
		}
		d.disks["a"].Before(nil)
		close(back)
		d.write(d.leader(), 50)
		d.leader().ProposeNoop()
		d.same("a", "b", "c")
		d.kill("a") // its late writes must not survive the restart
		d.start("a", nil)
		d.leader().ProposeNoop()
		d.same("a", "b", "c")
		if parked := d.peers["a"].Status().Parked; parked != "" {
			t.Errorf("parked: %s", parked)
		}
	})
}

// With one of three voters down, an election needs the leader's vote, which takes seconds on its slow disk. The leader used to step
// down anyway, and the group was unavailable for as long as the disk was slow.
func TestASlowLeaderStaysWhereNobodyElseCouldLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, nil, "a", "b", "c")
		d.kill("c")
		synctest.Wait() // if c's last response arrived during the first write, c would count as running
		d.disks["a"].Before(func(op disktest.Op) error {
			if op.Kind == disktest.Sync {
				<-time.After(2 * diskTimeout)
			}
			return nil
		})
		for range 5 {
			d.write(d.peers["a"], 50)
		}
		d.disks["a"].Before(nil)
		d.same("a", "b")
	})
}

// A vote counts only after two fsyncs. When each took 200 ms, candidates used to time out before the votes arrived.
func TestSlowDisksElectALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, nil, "a", "b", "c")
		for _, name := range []string{"b", "c"} {
			d.disks[name].Before(func(op disktest.Op) error {
				if op.Kind == disktest.Sync {
					<-time.After(200 * time.Millisecond)
				}
				return nil
			})
		}
		d.kill("a")
		d.write(d.leader(), 50)
		d.same("b", "c")
	})
}

// The log shrinks only by whole files, and its budget may be lowered. A replica must start even if its log is far over budget.
func TestALogAboveItsBudgetIsLoaded(t *testing.T) {
	budget := 1 << 20
	d := newDurable(t, func(c *Config) { c.LogBudget = budget }, "a")
	for range 900 {
		d.write(d.peers["a"], 1000)
	}
	d.await("it has a snapshot", func() bool { return d.peers["a"].Status().Compactions > 0 })
	for range 300 { // a lone replica keeps no log behind its snapshot
		d.write(d.peers["a"], 1000)
	}
	if used := d.peers["a"].Status().LogBytes; used < 3*minLogBudget {
		t.Fatalf("the log has %d bytes: the test shows nothing", used)
	}
	d.kill("a")
	budget = minLogBudget
	for range 2 {
		d.start("a", nil)
		d.await("it leads", d.peers["a"].Leads)
		d.write(d.peers["a"], 1000)
		d.same("a")
		d.kill("a")
	}
}

// fail makes the disk operations that match which fail.
func fail(fsys *disktest.FS, kind disktest.Kind, err error) {
	fsys.Before(func(op disktest.Op) error {
		if op.Kind == kind {
			return err
		}
		return nil
	})
}

// A disk failure parks the replica, follower or leader. The others continue with all acknowledged entries. The log stays valid, and
// the replica resumes from it once the disk works.
func TestADiskThatFailsParksItsReplica(t *testing.T) {
	for _, broken := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			d := newDurable(t, nil, "a", "b", "c")
			a, victim := d.peers["a"], d.peers[broken]
			for range 10 {
				d.write(a, 50)
			}
			fail(d.disks[broken], disktest.Sync, syscall.EIO)
			if _, _, err := a.Apply(d.entry(50)); broken == "a" && !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
				t.Errorf("the leader's disk: got %v, want outcome unknown", err)
			}
			d.await("it parks", func() bool { return victim.Status().Parked != "" })
			if reason := victim.Retired(); reason != nil {
				t.Errorf("retired: %v", reason)
			}
			d.await("another one leads", func() bool { return d.leader() != victim })
			d.write(d.leader(), 50)
			d.disks[broken].Before(nil)
			d.kill(broken)
			d.start(broken, nil)
			d.leader().ProposeNoop()
			d.same("a", "b", "c")
		})
	}
}

// A full disk makes the replica refuse entries until there is space again, but does not park it.
func TestAReplicaWithAFullDiskCatchesUpOnceThereIsSpace(t *testing.T) {
	for _, full := range []string{"a", "b"} {
		synctest.Test(t, func(t *testing.T) {
			d := newDurable(t, nil, "a", "b", "c")
			d.write(d.peers["a"], 50)
			d.disks[full].Before(func(op disktest.Op) error {
				// Files that were preallocated need no more space.
				if op.Kind == disktest.Write && op.Path != "/replica/term" && op.Path != "/replica/mark" {
					return syscall.ENOSPC
				}
				return nil
			})
			for range 3 {
				lead := d.leader()
				if _, _, err := lead.Apply(d.entry(50)); err == nil {
					d.acked = append(d.acked, d.next)
				} else if lead.name != full {
					t.Errorf("disk of %s is full: write at %s: %v", full, lead.name, err)
				}
			}
			d.disks[full].Before(nil)
			d.write(d.leader(), 50)
			d.leader().ProposeNoop()
			d.same("a", "b", "c")
			for _, p := range d.peers {
				if parked := p.Status().Parked; parked != "" || p.Retired() != nil {
					t.Errorf("disk of %s is full: %s is parked: %s", full, p.name, parked)
				}
			}
		})
	}
}

// A follower that was down for too long is sent a snapshot, and resumes from it after a restart. The snapshot on its disk is
// encrypted.
func TestAnInstalledSnapshotOutlivesARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, func(c *Config) {
			c.LogBudget = 64 << 10
			c.SealSnapshot, c.OpenSnapshot = invert, uninvert
		}, "a", "b", "c")
		d.kill("c")
		for range 400 {
			d.write(d.leader(), 700)
		}
		d.start("c", nil)
		d.leader().ProposeNoop()
		d.same("a", "b", "c")
		if d.peers["c"].loaded() == 0 {
			t.Fatal("it was sent no snapshot: the test shows nothing")
		}
		d.kill("c")
		d.start("c", nil)
		d.leader().ProposeNoop()
		d.same("a", "b", "c")
		if d.peers["c"].loaded() == 0 {
			t.Error("it did not go on from the snapshot")
		}
		for _, p := range []string{"a", "c"} {
			for _, name := range d.disks[p].Files() {
				if path.Ext(name) == ".snap" && bytes.Contains(d.disks[p].Peek(name), binary.BigEndian.AppendUint64(nil, 100)) {
					t.Errorf("%s: %s is not sealed", p, name)
				}
			}
		}
	})
}

// inverted is a stand-in for encryption that inverts every bit.
type inverted struct{ w io.Writer }

func (i inverted) Write(p []byte) (int, error) {
	q := make([]byte, len(p))
	for k, b := range p {
		q[k] = ^b
	}
	return i.w.Write(q)
}
func (inverted) Close() error { return nil }

func invert(w io.Writer, _ SnapshotInfo) (io.WriteCloser, error) { return inverted{w}, nil }

func uninvert(r io.Reader, _ SnapshotInfo) (io.Reader, error) {
	encrypted, err := io.ReadAll(r)
	if err != nil {
		return nil, err
	}
	var plain bytes.Buffer
	_, err = inverted{&plain}.Write(encrypted)
	return &plain, err
}

// After a crash during its bootstrap, a group either bootstraps again or continues.
func TestACrashWhileFoundingIsNoHarm(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDurable(t, nil, "a")
		d.write(d.peers["a"], 10)
		fsys := d.disks["a"]
		ops := len(fsys.Ops())
		d.group.kill("a")
		for n := 0; n <= ops; n++ {
			d.store["a"].Close()
			d.disks["a"] = fsys.Crash(n, disktest.Nothing())
			self := Identity{ID: "r-a", Addr: "at-a"}
			d.boots["a"] = 5
			if _, _, err := wal.Inspect(d.disks["a"], "/replica"); errors.Is(err, wal.ErrNone) {
				s, err := wal.Create(wal.Config{FS: d.disks["a"], Dir: "/replica", Boot: 1,
					Identity: wal.Identity{Group: "test", Generation: 1, ID: self.ID, Addr: self.Addr}})
				if err != nil {
					t.Fatal(err)
				}
				s.Close()
			}
			p := d.start("a", func(c *Config) { c.Bootstrap = true })
			d.await("it leads", p.Leads)
			if _, members, err := p.Members(); err != nil || len(members) != 1 {
				t.Fatalf("after %d of %d operations: members %v, %v", n, ops, members, err)
			}
			d.write(p, 10)
			d.group.kill("a")
		}
	})
}

// An unencrypted state is never written to disk.
func TestAStoreRefusesAStateInClear(t *testing.T) {
	d := newDurable(t, nil, "a")
	if err := d.peers["a"].Restore(bytes.NewReader(make([]byte, 80)), 10, 80); err == nil {
		t.Error("restored")
	}
}

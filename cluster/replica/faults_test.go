package replica

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"cloakroom"
)

// A failed allocation on one follower parks only that follower. It is then rebuilt under a new identity.
func TestAFailedApplyOnAFollowerParksOnlyThatFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		a, b := g.peers["a"], g.peers["b"]
		g.write(a, 50)
		b.ledger.fail.Store(true)
		g.write(a, 50)
		a.ProposeNoop()
		g.await("it parks", func() bool { return b.Status().Parked != "" })
		b.ledger.fail.Store(false)
		for range 20 {
			g.write(a, 50)
		}
		<-time.After(5 * time.Second)
		if !a.Leads() || a.Status().Parked != "" || g.peers["c"].Status().Parked != "" {
			t.Error("the others did not go on")
		}
		if err := b.AwaitLead(t.Context()); !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Errorf("AwaitLead of the parked one: got %v", err)
		}
		if _, _, err := b.Members(); !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Errorf("Members of the parked one: got %v", err)
		}
		g.remove("r-b")
		g.end(b)
		delete(g.peers, "b")
		g.join("b2")
		g.same("a", "c", "b2")
	})
}

// If Apply fails on the leader, the entry has an unknown outcome, and another replica takes over.
func TestAFailedApplyOnTheLeaderHasAnUnknownOutcomeAndCausesFailover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		a := g.peers["a"]
		g.write(a, 50)
		a.ledger.fail.Store(true)
		if _, _, err := a.Apply(g.entry(50)); !errors.Is(err, cloakroom.ErrOutcomeUnknown) {
			t.Fatalf("Apply: got %v, want outcome unknown", err)
		}
		if a.Leads() {
			t.Error("a parked replica leads")
		}
		lead := g.leader()
		g.write(lead, 50)
		g.same("b", "c")
		if ids := lead.ledger.all(); len(ids) != 3 {
			t.Errorf("entries: got %v, want all three: the second was committed", ids)
		}
	})
}

// An invalid entry has the same result on all replicas, and stops none of them.
func TestAnInvalidEntryIsRefusedAndStopsNoReplica(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		a := g.peers["a"]
		g.write(a, 50)
		_, result, err := a.Apply(binary.BigEndian.AppendUint64(nil, poison))
		if _, is := result.(refused); !is || err != nil {
			t.Fatalf("poison: got %v, %v; want refused", result, err)
		}
		g.write(a, 50)
		g.same("a", "b", "c")
		for name, p := range g.peers {
			if s := p.Status(); s.Parked != "" {
				t.Errorf("%s is parked: %s", name, s.Parked)
			}
		}
	})
}

// lagging returns a group whose replica d is cut off, and so far behind that it needs a snapshot of about n bytes.
func lagging(t *testing.T, n int, voter bool) (*group, *peer) {
	g := newGroup(t, func(c *Config) { c.LogBudget, c.Machine = 256<<10, &ledger{pad: n / 400} }, "a", "b")
	var d *peer
	if voter {
		d = g.join("d")
	} else {
		d = g.start("d", nil)
		g.add(d)
	}
	g.net.cut("at-a", "at-d")
	g.net.cut("at-b", "at-d")
	for range 400 {
		g.write(g.peers["a"], 2000)
	}
	if g.peers["a"].Status().Compactions == 0 {
		t.Fatal("the log was never compacted")
	}
	return g, d
}

// A follower that stops reading in the middle of a snapshot delays nobody. Its stream is cut, and it catches up when it reads again.
func TestAFollowerThatStopsReadingASnapshotDelaysNoWritesAndCatchesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := lagging(t, 4<<20, false)
		a := g.peers["a"]
		g.net.trip("at-a", "at-d", 1<<20)
		g.net.heal("at-a", "at-d")
		g.await("it is in the middle", func() bool { return g.net.held("at-a", "at-d") })
		if a.ledger.views.Load() == 0 {
			t.Error("no snapshot is on its way: the test shows nothing")
		}
		begin := time.Now()
		for range 100 {
			g.write(a, 2000)
		}
		if d := time.Since(begin); d > time.Second {
			t.Errorf("writes took %v meanwhile", d)
		}
		g.await("its stream is cut", func() bool { return a.ledger.views.Load() == 0 })
		if d := time.Since(begin); d > 3*time.Second {
			t.Errorf("cut after %v", d)
		}
		g.net.release("at-a", "at-d")
		g.promote(d)
		g.same("a", "b", "d")
	})
}

// A leader that stalls while sending a snapshot must not keep the follower from voting, although raft's main loop reads the snapshot.
func TestALeaderThatStallsSendingASnapshotDoesNotBlockAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := lagging(t, 4<<20, true)
		g.net.trip("at-a", "at-d", 1<<20)
		g.net.heal("at-a", "at-d")
		g.net.heal("at-b", "at-d")
		g.await("it is in the middle", func() bool { return g.net.held("at-a", "at-d") })
		begin := time.Now()
		g.net.hold("at-a", "at-b") // a is paused: its connections stay open, but carry nothing
		g.net.hold("at-d", "at-a")
		g.net.hold("at-b", "at-a")
		g.await("b leads", g.peers["b"].Leads)
		if d := time.Since(begin); d > 6*time.Second {
			t.Errorf("elected after %v", d)
		}
		g.write(g.peers["b"], 2000)
		g.same("b", "d")
		if d.loaded() == 0 {
			t.Error("no snapshot reached it")
		}
	})
}

// A slow follower's log may grow to twice its budget. The others continue, and the follower catches up in the end.
func TestASlowFollowersLogExceedsItsBudgetButStaysBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const budget = 256 << 10
		g := newGroup(t, func(c *Config) { c.LogBudget = budget }, "a", "b", "c")
		a, c := g.peers["a"], g.peers["c"]
		g.write(a, 50)
		g.same("a", "b", "c")
		gate := make(chan struct{})
		c.ledger.gate.Store(&gate)
		for range 200 {
			g.write(a, 8000)
			<-time.After(time.Millisecond) // c gets it too
		}
		<-time.After(5 * time.Second)
		if s := c.Status(); s.LogBytes <= budget || s.LogMapped > 3*budget {
			t.Errorf("log of the slow one: got %d bytes in %d, want over the budget and bounded", s.LogBytes, s.LogMapped)
		}
		if s := c.Status(); s.Parked != "" {
			t.Fatalf("it parked: %s", s.Parked)
		}
		close(gate)
		g.same("a", "b", "c")
	})
}

// sealing gives a group's snapshots a stand-in for encryption.
func sealing(c *Config) {
	c.SealSnapshot = func(w io.Writer, at SnapshotInfo) (io.WriteCloser, error) {
		head := binary.BigEndian.AppendUint64(nil, at.Index)
		head = binary.BigEndian.AppendUint64(head, uint64(at.Generation))
		if at.View == nil {
			return nil, errors.New("no view")
		}
		_, err := w.Write(head)
		return &masked{w: w}, err
	}
	c.OpenSnapshot = func(r io.Reader, at SnapshotInfo) (io.Reader, error) {
		var head [16]byte
		if _, err := io.ReadFull(r, head[:]); err != nil {
			return nil, err
		}
		if binary.BigEndian.Uint64(head[:]) != at.Index || binary.BigEndian.Uint64(head[8:]) != uint64(at.Generation) {
			return nil, errors.New("a snapshot of something else")
		}
		return &unmasked{r: r}, nil
	}
}

type masked struct{ w io.Writer }

func (m *masked) Write(p []byte) (int, error) {
	q := make([]byte, len(p))
	for i := range p {
		q[i] = p[i] ^ 0xa5
	}
	return m.w.Write(q)
}

func (m *masked) Close() error {
	_, err := m.w.Write([]byte("end"))
	return err
}

type unmasked struct {
	r    io.Reader
	rest []byte
}

func (u *unmasked) Read(p []byte) (int, error) {
	if u.rest == nil {
		all, err := io.ReadAll(u.r)
		if err != nil {
			return 0, err
		}
		if len(all) < 3 || string(all[len(all)-3:]) != "end" {
			return 0, errors.New("the end is missing")
		}
		u.rest = all[:len(all)-3]
	}
	if len(u.rest) == 0 {
		return 0, io.EOF
	}
	n := copy(p, u.rest)
	for i := range p[:n] {
		p[i] ^= 0xa5
	}
	u.rest = u.rest[n:]
	return n, nil
}

// behind returns a group with a new replica that needs a snapshot.
func behind(t *testing.T, change func(*Config)) (*group, *peer) {
	g := newGroup(t, func(c *Config) {
		c.LogBudget = 64 << 10
		sealing(c)
		if change != nil {
			change(c)
		}
	}, "a")
	for range 200 {
		g.write(g.peers["a"], 2000)
	}
	d := g.start("d", nil)
	g.add(d)
	return g, d
}

func TestLaggingReplicaCatchesUpFromOneEncryptedSnapshot(t *testing.T) {
	for name, size := range map[string]func(int64) int64{"counted": nil, "computed": func(n int64) int64 { return n + 19 }} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, d := behind(t, func(c *Config) { c.SnapshotSize = size })
				g.await("d has caught up", func() bool {
					at := g.peers["a"].Progress()
					return d.Progress().CaughtUp(at, 0)
				})
				want, members, _ := g.peers["a"].Members()
				if index, now, _ := d.Members(); index != want || !slices.Equal(now, members) {
					t.Errorf("members from a snapshot: got %v at %d, want %v at %d", now, index, members, want)
				}
				g.promote(d)
				g.same("a", "d")
				if d.loaded() != 1 {
					t.Errorf("snapshots taken in: got %d, want 1", d.loaded())
				}
			})
		})
	}
}

// Restore takes the state of an earlier generation unencrypted.
func TestRestoreTakesUnencryptedStateEvenIfSnapshotsAreEncrypted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, sealing, "a")
		r, w := io.Pipe()
		var wg sync.WaitGroup
		wg.Go(func() { w.Write(binary.BigEndian.AppendUint64(nil, 77)); w.Close() })
		if err := g.peers["a"].Restore(r, 500, 8); err != nil {
			t.Fatal(err)
		}
		wg.Wait()
		if ids := g.peers["a"].ledger.all(); len(ids) != 1 || ids[0] != 77 {
			t.Errorf("state: got %v, want 77", ids)
		}
		if index := g.write(g.peers["a"], 8); index <= 500 {
			t.Errorf("index: got %d, want above 500", index)
		}
		g.join("b")
		g.same("a", "b")
	})
}

// A replica that cannot decrypt a snapshot is parked. The leader continues.
func TestSnapshotThatCantBeOpenedParks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := behind(t, func(c *Config) {
			if c.Identity.ID == "r-d" {
				c.OpenSnapshot = func(io.Reader, SnapshotInfo) (io.Reader, error) { return nil, errors.New("no such key") }
			}
		})
		g.await("it parks", func() bool { return d.Status().Parked != "" })
		g.write(g.peers["a"], 8)
	})
}

// A snapshot with a wrong declared length is not sent. The follower would take a part for the whole, or wait for missing bytes.
func TestSnapshotOfAnotherLengthIsNotSent(t *testing.T) {
	for name, size := range map[string]func(int64) int64{"too short": func(n int64) int64 { return n }, "too long": func(n int64) int64 { return n + 20 }} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g, d := behind(t, func(c *Config) { c.SnapshotSize = size })
				<-time.After(5 * time.Second)
				if s := d.Status(); d.loaded() != 0 || s.Parked != "" || s.Applied != 0 {
					t.Errorf("something arrived: %d loads, %+v", d.loaded(), s)
				}
				a := g.peers["a"]
				g.write(a, 8)
				if err := a.takeSnapshot(); err != nil {
					t.Fatal(err)
				}
				marks, _ := a.snaps.List()
				meta, stream, err := a.snaps.Open(marks[0].ID)
				if err != nil {
					t.Fatal(err)
				}
				defer stream.Close()
				if sent, err := io.ReadAll(stream); !errors.Is(err, errSnapshotSize) || int64(len(sent)) > meta.Size {
					t.Errorf("got %d bytes of %d, %v; want an error", len(sent), meta.Size, err)
				}
			})
		})
	}
}

// lossyStore is a log store that loses selected entries.
type lossyStore struct {
	raft.LogStore
	mu   sync.Mutex
	lost uint64
}

func (f *lossyStore) GetLog(index uint64, log *raft.Log) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if index == f.lost {
		return raft.ErrLogNotFound
	}
	return f.LogStore.GetLog(index, log)
}

// raft panics, and the process with it, when an entry that it is about to apply
// is not in the log.
func TestCommittedEntryThatIsGoneParks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		store := &lossyStore{}
		g := newGroup(t, func(c *Config) {
			if c.Identity.ID == "r-b" {
				c.wrapLog = func(s raft.LogStore) raft.LogStore { store.LogStore = s; return store }
			}
		}, "a", "b", "c")
		a, b := g.peers["a"], g.peers["b"]
		g.write(a, 50)
		g.same("a", "b", "c")
		index := g.write(a, 50) // b has it and doesn't know yet that it is committed
		store.mu.Lock()
		store.lost = index
		store.mu.Unlock()
		a.ProposeNoop()
		g.await("it parks", func() bool { return b.Status().Parked != "" })
		g.write(a, 50)
		g.same("a", "c")
	})
}

// raft records a snapshot's index without checking whether a later snapshot was installed meanwhile. That index must not go back
// (raft issue 248).
func TestALocalSnapshotOlderThanAnInstalledOneIsRefused(t *testing.T) {
	mem := &memory{}
	s := newSnapshots(&Config{MapLog: mem.Map, UnmapLog: mem.Unmap}, &fsm{})
	taken := func(index uint64, live bool) *sink {
		created, err := s.Create(1, index, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		k := created.(*sink)
		k.local = live
		return k
	}
	mark := taken(10, true)
	if err := taken(20, false).Close(); err != nil {
		t.Fatal(err)
	}
	if err := mark.Close(); err == nil {
		t.Error("a mark below an installed snapshot: got no error")
	}
	if err := taken(30, true).Close(); err != nil {
		t.Errorf("a mark above it: %v", err)
	}
	installed := make(chan error)
	go func() { installed <- taken(40, false).Close() }()
	select {
	case <-installed:
		t.Error("a snapshot was installed while raft notes a mark")
	case <-time.After(20 * time.Millisecond):
	}
	s.recorded()
	if err := <-installed; err != nil {
		t.Error(err)
	}
	s.close()
}

// Installing a snapshot that is older than the replica's acknowledged entries would empty its log. The replica discards nothing.
func TestAnOldSnapshotIsNotTakenIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newGroup(t, nil, "a", "b", "c")
		a, b := g.peers["a"], g.peers["b"]
		early := g.write(a, 10)
		g.write(a, 50)
		g.same("a", "b", "c")
		old, err := b.snaps.Create(1, early, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := old.Close(); err == nil || b.Status().Parked == "" {
			t.Errorf("got %v, parked %q", err, b.Status().Parked)
		}
		if last, err := b.log.LastIndex(); err != nil || last <= early {
			t.Errorf("the log ends at %d (%v), before what was acknowledged", last, err)
		}
	})
}

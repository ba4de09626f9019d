package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/replica"
)

// reservingCluster has one shard, and can watch, hold and fail its entries before they are proposed.
type reservingCluster struct {
	*testCluster
	t             *testing.T
	leader, other *testNode

	beforeEntry    atomic.Pointer[func(batch []byte) error]
	beforeApply    simUntil
	beforeSnapshot simUntil
}

// heldMachine applies entries and writes snapshots only when its cluster allows that.
type heldMachine struct {
	stateMachine
	h *reservingCluster
}

func (m heldMachine) Apply(index uint64, batch []byte, results []command.Result) ([]command.Result, error) {
	m.h.beforeApply.wait()
	return m.stateMachine.Apply(index, batch, results)
}

func (m heldMachine) Snapshot() (replica.View, error) {
	view, err := m.stateMachine.Snapshot()
	return heldView{view, &m.h.beforeSnapshot}, err
}

type heldView struct {
	replica.View
	held *simUntil
}

func (v heldView) WriteTo(w io.Writer) (int64, error) {
	v.held.wait()
	return v.View.WriteTo(w)
}

// withReservingCluster runs a test in a bubble.
func withReservingCluster(t *testing.T, nodes int, test func(t *testing.T, h *reservingCluster)) {
	inBubble(t, func(t *testing.T) {
		h := &reservingCluster{t: t}
		disks := newCrashDisks(t)
		h.testCluster = newTestCluster(t, nodes, 1, func(name string, cfg *nodeConfig) {
			disks.change(name, cfg)
			cfg.Settings.RecoveryMode = directory.Continuous
			cfg.SealBatch = h.seal
			newMachine := cfg.Machine
			cfg.Machine = func(id cloakroom.ShardID) (Machine, error) {
				m, err := newMachine(id)
				if err != nil {
					return nil, err
				}
				return heldMachine{m.(stateMachine), h}, nil
			}
		})
		leader, others := h.leaderOf(0)
		h.leader = h.node(leader)
		if len(others) > 0 {
			h.other = h.node(others[0])
		}
		test(t, h)
	})
}

func (h *reservingCluster) seal(dst []byte, shard, generation uint32, batch []byte) ([]byte, error) {
	if before := h.beforeEntry.Load(); before != nil {
		if err := (*before)(batch); err != nil {
			return nil, err
		}
	}
	return seal(dst, shard, generation, batch)
}

func (h *reservingCluster) onEntry(before func(batch []byte) error) { h.beforeEntry.Store(&before) }

// reservation returns a writer's reservation of a value.
func reservation(value uint32, writer byte) command.Reservation {
	r := command.Reservation{Token: cloakroom.RecordToken{0xff}, ID: [16]byte{writer}}
	binary.BigEndian.PutUint32(r.Token[1:], value)
	return r
}

func reserve(r command.Reservation) command.Command   { return r.Command(command.Forward) }
func unreserve(r command.Reservation) command.Command { return r.Command(command.Unforward) }

// reservedPut returns the creation of a subject that needs r.
func reservedPut(serial uint64, r command.Reservation) command.Command {
	c := subject(serial, "unique")
	c.Reserved = []command.Reservation{r}
	return c
}

// wantCode proposes a command to shard 0, and returns its index.
func (n *testNode) wantCode(t *testing.T, c command.Command, want command.Code) uint64 {
	t.Helper()
	results, index, err := n.Propose(t.Context(), 0, []command.Command{c})
	if err != nil || results[0].Code != want {
		t.Errorf("%v at %s: got %v and %v, want %v", c.Kind, n.name, results, err, want)
	}
	return index.Index
}

// wantShown checks whether a linearizable read of shard 0 shows r.
func (n *testNode) wantShown(t *testing.T, r command.Reservation, want bool) {
	t.Helper()
	var records command.Records
	if err := n.Read(t.Context(), 0, cloakroom.Linearizable, cloakroom.Index{}, []cloakroom.RecordToken{{1}, r.Token}, &records); err != nil {
		t.Fatal(err)
	}
	found, _ := command.DecodeReservation(r.Token, records.At(1))
	if got := found == r; got != want || records.At(0) != nil {
		t.Errorf("a read at %s shows the reservation: got %v, want %v", n.name, got, want)
	}
}

// reservedInMemory returns how many reservations of shard 0 the node keeps.
func (n *testNode) reservedInMemory() int64 { return n.writer.batchers[0].reservations.count.Load() }

// transferLead hands a shard's lead to another node, and waits until that acts as the leader.
func transferLead(ctx context.Context, shard cloakroom.ShardID, from, to *Cluster) error {
	group := directory.ShardGroup(shard)
	leader, next := from.groups.Group(group).Member(), to.groups.Group(group).Member()
	if leader == nil || next == nil {
		return local.ErrNotLeader
	}
	if err := leader.Replica.TransferLead(ctx, next.Self); err != nil {
		return err
	}
	return next.Replica.AwaitLead(ctx)
}

// moveLead moves the lead of shard 0 from each of the nodes to the next.
func (h *reservingCluster) moveLead(nodes ...*testNode) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(h.t.Context(), 5*time.Second)
	defer cancel()
	for i := range nodes[1:] {
		if err := transferLead(ctx, 0, nodes[i].Cluster, nodes[i+1].Cluster); err != nil {
			h.t.Errorf("move the lead to %s: %v", nodes[i+1].name, err)
		}
	}
}

func TestAReservationCommitsNothingAndItsWriteTakesOneEntry(t *testing.T) {
	withReservingCluster(t, 3, func(t *testing.T, h *reservingCluster) {
		var entries [][]command.Kind
		h.onEntry(func(batch []byte) error {
			var kinds []command.Kind
			for _, c := range commandsOf(batch) {
				if c.Kind != command.Time {
					kinds = append(kinds, c.Kind)
				}
			}
			if kinds != nil {
				entries = append(entries, kinds)
			}
			return nil
		})
		for i, at := range []*testNode{h.leader, h.other} {
			entries = nil
			r := reservation(1, byte(i))
			if index := at.wantCode(t, reserve(r), command.Done); index != 0 || entries != nil {
				t.Errorf("a reservation at %s: index %d, entries %v", at.name, index, entries)
			}
			h.leader.wantShown(t, r, true)
			h.other.wantShown(t, r, true)
			at.wantCode(t, reservedPut(uint64(1+i), r), command.Created)
			if len(entries) != 1 || !slices.Equal(entries[0], []command.Kind{command.Forward, command.Put}) {
				t.Errorf("the entries of a write at %s: %v", at.name, entries)
			}
			at.wantShown(t, r, false)
			at.wantCode(t, reservedPut(9, r), command.Unreserved)
		}
	})
}

func TestAHeldOrStoredReservationRefusesAnotherUntilItIsRemoved(t *testing.T) {
	withReservingCluster(t, 1, func(t *testing.T, h *reservingCluster) {
		n := h.leader
		held, stored := reservation(1, 1), reservation(2, 1)
		n.wantCode(t, reserve(held), command.Done)
		// A log can hold a reservation without its write.
		if err := n.writer.batchers[0].propose(t.Context(), n.writer.newProposal([]command.Command{reserve(stored)})); err != nil {
			t.Fatal(err)
		}
		for i, first := range []command.Reservation{held, stored} {
			second := command.Reservation{Token: first.Token, ID: [16]byte{2}}
			n.wantCode(t, reserve(second), command.Bound)
			n.wantCode(t, reservedPut(9, second), command.Unreserved)
			n.wantCode(t, unreserve(second), command.NotFound)
			n.wantShown(t, first, true)

			if n.wantCode(t, unreserve(first), command.Done) == 0 {
				t.Error("a removal has committed nothing")
			}
			n.wantShown(t, first, false)
			n.wantCode(t, reservedPut(9, first), command.Unreserved)
			n.wantCode(t, reserve(second), command.Done)
			n.wantCode(t, reservedPut(uint64(1+i), second), command.Created)
		}
	})
}

func TestAReservationIsShownUntilItsEntryIsApplied(t *testing.T) {
	withReservingCluster(t, 1, func(t *testing.T, h *reservingCluster) {
		n, r := h.leader, reservation(1, 1)
		n.wantCode(t, reserve(r), command.Done)
		h.onEntry(func([]byte) error { return errors.New("no key") })
		if _, _, err := n.Propose(t.Context(), 0, []command.Command{unreserve(r)}); !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Errorf("a removal whose entry fails: %v", err)
		}
		n.wantShown(t, r, true)

		h.beforeEntry.Store(nil)
		h.beforeApply.stay(time.Second)
		var writing sync.WaitGroup
		writing.Go(func() { n.wantCode(t, reservedPut(1, r), command.Created) })
		synctest.Wait()
		n.wantShown(t, r, true)
		writing.Wait()
		n.wantShown(t, r, false)
	})
}

func TestAReservationEndsWithItsTerm(t *testing.T) {
	withReservingCluster(t, 3, func(t *testing.T, h *reservingCluster) {
		r := reservation(1, 1)
		h.leader.wantCode(t, reserve(r), command.Done)
		h.moveLead(h.leader, h.other, h.leader)
		h.leader.wantShown(t, r, false)
		h.leader.wantCode(t, reservedPut(1, r), command.Unreserved)
		h.leader.wantCode(t, reserve(reservation(1, 2)), command.Done)

		h.moveLead(h.leader, h.other)
		advance(local.TickInterval + time.Millisecond)
		if n := h.leader.reservedInMemory(); n != 0 {
			t.Errorf("a tick after its term, a node keeps %d reservations", n)
		}
	})
}

// The leader in between has not shown the reservation, so a rival may have taken the value.
func TestAnEntryWithAReservationIsNotAppendedInALaterTerm(t *testing.T) {
	withReservingCluster(t, 3, func(t *testing.T, h *reservingCluster) {
		r := reservation(1, 1)
		h.leader.wantCode(t, reserve(r), command.Done)
		h.onEntry(func(batch []byte) error {
			if commandsOf(batch)[0].Kind == command.Forward {
				h.beforeEntry.Store(nil)
				h.moveLead(h.leader, h.other, h.leader)
			}
			return nil
		})
		h.other.wantCode(t, reservedPut(1, r), command.Unreserved)
	})
}

// The batcher waits for room in the log while its term ends. The entry that it then forms removes a newer reservation.
func TestARemovalCountsIfTheBatcherHasWaitedSinceAnEarlierTerm(t *testing.T) {
	withReservingCluster(t, 3, func(t *testing.T, h *reservingCluster) {
		h.beforeSnapshot.stay(time.Minute)
		for i, waits := 0, false; !waits; i++ {
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			_, _, err := h.leader.Propose(ctx, 0, []command.Command{put(1, 60<<10)})
			cancel()
			waits = errors.Is(err, cloakroom.ErrOverloaded)
			if !waits && (err != nil || i > 200) {
				t.Fatalf("write %d does not wait: %v", i, err)
			}
		}
		h.moveLead(h.leader, h.other, h.leader)
		r := reservation(1, 1)
		h.leader.wantCode(t, reserve(r), command.Done)
		h.beforeSnapshot.stay(100 * time.Millisecond)
		h.leader.wantCode(t, unreserve(r), command.Done)
		h.leader.wantCode(t, reservedPut(99, r), command.Unreserved)
	})
}

func TestADeposedLeaderConfirmsNoRemovalAndShowsNoReservation(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, "none")
		name, _ := w.leaderOf(0)
		n, r := w.node(name), reservation(1, 1)
		w.cutOff(name)
		n.wantCode(t, reserve(r), command.Done) // it does not know yet
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() {
			if n.Read(ctx, 0, cloakroom.Linearizable, cloakroom.Index{}, []cloakroom.RecordToken{r.Token}, new(command.Records)) == nil {
				t.Error("it has answered a read")
			}
		})
		if results, _, err := n.Propose(ctx, 0, []command.Command{unreserve(r)}); err == nil {
			t.Errorf("it has confirmed the removal: %v", results)
		}
	})
}

func TestAReservationEndsWhenItsShardStartsOverFromACopy(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		w := newRecoveryCluster(t, "none")
		name, others := w.leaderOf(0)
		n, r := w.node(name), reservation(1, 1)
		n.wantCode(t, reserve(r), command.Done)
		w.lose(others...)
		w.recover(name, without(others...))
		if result, _ := w.propose(name, reservedPut(100, r)); result.Code != command.Unreserved {
			t.Errorf("the write: got %v, want %v", result.Code, command.Unreserved)
		}
	})
}

func TestAnAbandonedReservationIsRemovedAfterAMinute(t *testing.T) {
	withReservingCluster(t, 1, func(t *testing.T, h *reservingCluster) {
		n, r := h.leader, reservation(1, 1)
		n.wantCode(t, reserve(r), command.Done)
		advance(time.Minute - 2*local.TickInterval)
		n.wantShown(t, r, true)
		advance(4 * local.TickInterval)
		n.wantShown(t, r, false)
		n.wantCode(t, reservedPut(1, r), command.Unreserved)
	})
}

func TestReservationsDoNotMakeAnEntryTooLarge(t *testing.T) {
	withReservingCluster(t, 1, func(t *testing.T, h *reservingCluster) {
		h.onEntry(func(batch []byte) error {
			if len(batch) > cloakroom.MaxEntryBytes {
				t.Errorf("an entry has %d bytes", len(batch))
			}
			return nil
		})
		var grants, writes, removals []command.Command
		for i := range uint32(4000) {
			written, removed := reservation(2*i, 1), reservation(2*i+1, 1)
			grants = append(grants, reserve(written), reserve(removed))
			writes = append(writes, reservedPut(uint64(1+i), written))
			removals = append(removals, unreserve(removed))
		}
		for _, commands := range [][]command.Command{grants, removals, writes} {
			results, _, err := h.leader.Propose(t.Context(), 0, commands)
			refused := func(r command.Result) bool { return r.Code != command.Done && r.Code != command.Created }
			if err != nil || slices.ContainsFunc(results, refused) {
				t.Fatalf("not every %v has succeeded: %v", commands[0].Kind, err)
			}
		}
		if n := h.leader.reservedInMemory(); n != 0 {
			t.Errorf("%d reservations are left", n)
		}
	})
}

func TestReservationsDoNotHideAShardThatRefusesWrites(t *testing.T) {
	withReservingCluster(t, 1, func(t *testing.T, h *reservingCluster) {
		h.onEntry(func([]byte) error { return errors.New("no key") })
		for i := range uint32(8) {
			r := reservation(i, 1)
			if _, _, err := h.leader.Propose(t.Context(), 0, []command.Command{reservedPut(1, r)}); err == nil {
				t.Fatal("a write has succeeded")
			}
			advance(10 * time.Second)
			h.leader.wantCode(t, reserve(r), command.Done)
		}
		if shards, _ := h.leader.RefusingShards(); len(shards) != 1 {
			t.Errorf("refusing shards: got %v, want one", shards)
		}
	})
}

func TestAFullNodeRefusesAReservation(t *testing.T) {
	r := open(t, nil)
	r.free.Store(0)
	if _, _, err := r.Propose(t.Context(), 0, []command.Command{reserve(reservation(1, 1))}); !errors.Is(err, cloakroom.ErrMemoryFull) {
		t.Errorf("got %v, want %v", err, cloakroom.ErrMemoryFull)
	}
	r.free.Store(100 << 20)
	results, _, err := r.Propose(t.Context(), 0, []command.Command{reserve(reservation(1, 2))})
	if err != nil || results[0].Code != command.Done || r.writer.acquired.Load() != 0 {
		t.Errorf("with free memory: %v, %v, and %d bytes stay held", results, err, r.writer.acquired.Load())
	}
}

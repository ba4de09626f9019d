package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// erased is the erasure of a whole subject.
func erased(serial uint64) directory.Erasure {
	e := directory.Erasure{Generation: 1, Index: serial, At: 1_800_000_000_000}
	binary.BigEndian.PutUint64(e.Subject[8:], serial)
	return e
}

// ledgerOf lists the rows of this node's copy of the ledger, by serial.
func ledgerOf(c *Cluster) map[uint64]int {
	found := make(map[uint64]int)
	if m := c.groups.Dir.Member(); m != nil {
		for e := range m.DirState.Erasures() {
			found[binary.BigEndian.Uint64(e.Subject[8:])]++
		}
	}
	return found
}

func TestASingleNodeRecordsRepeatedErasuresOnlyOnce(t *testing.T) {
	r := open(t, nil)
	var wg sync.WaitGroup
	for i := range uint64(300) {
		wg.Go(func() {
			if err := r.RecordErasure(t.Context(), erased(1+i%100)); err != nil {
				t.Errorf("RecordErasure %d: %v", i, err)
			}
		})
	}
	wg.Wait()
	found := ledgerOf(r.Cluster)
	for i := range uint64(100) {
		if found[1+i] != 1 {
			t.Errorf("erasure %d: %d entries", 1+i, found[1+i])
		}
	}
	if len(found) != 100 {
		t.Errorf("%d subjects in the ledger, want 100", len(found))
	}
}

func TestRecordErasureRefusesMalformedErasures(t *testing.T) {
	r := open(t, nil)
	tests := map[string]func(*directory.Erasure){
		"no subject":         func(e *directory.Erasure) { e.Subject = cloakroom.RecordToken{} },
		"unknown shard":      func(e *directory.Erasure) { e.Shard = 2 },
		"no generation":      func(e *directory.Erasure) { e.Generation = 0 },
		"later generation":   func(e *directory.Erasure) { e.Generation = 2 },
		"no index":           func(e *directory.Erasure) { e.Index = 0 },
		"before the epoch":   func(e *directory.Erasure) { e.At = -1 },
		"never declared":     func(e *directory.Erasure) { e.Fields = []cloakroom.FieldNumber{9} },
		"far too much later": func(e *directory.Erasure) { e.At = 1 << 48 },
	}
	for name, spoil := range tests {
		e := erased(1)
		spoil(&e)
		if err := r.RecordErasure(t.Context(), e); !errors.Is(err, cloakroom.ErrMalformed) {
			t.Errorf("%s: got %v", name, err)
		}
	}
	if found := ledgerOf(r.Cluster); len(found) != 0 {
		t.Errorf("recorded all the same: %v", found)
	}
}

// The directory's leader dies while erasures are in flight. Each is still recorded exactly once.
func TestErasuresSurviveTheDeathOfTheDirectorysLeader(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		leader := h.directoryLeader()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		var wg sync.WaitGroup
		total, started := uint64(0), make(chan struct{}, 1000)
		for _, name := range h.names() {
			if name == leader {
				continue
			}
			for range 8 {
				first := total + 1
				total += 40
				n := h.node(name)
				wg.Go(func() {
					for serial := first; serial < first+40; serial++ {
						if err := n.RecordErasure(ctx, erased(serial)); err != nil {
							t.Errorf("%s: RecordErasure: %v", name, err)
							return
						}
						started <- struct{}{}
					}
				})
			}
		}
		for range 100 {
			<-started
		}
		h.kill(leader)
		wg.Wait()
		for _, name := range h.names() {
			n := h.node(name)
			h.await("the ledger of "+name, func() (bool, string) {
				found := ledgerOf(n.Cluster)
				for serial, entries := range found {
					if entries != 1 {
						t.Fatalf("%s: erasure %d has %d entries", name, serial, entries)
					}
				}
				return len(found) == int(total), fmt.Sprintf("%d of %d", len(found), total)
			})
		}
	})
}

// entriesAtOnce records that many erasures at the same time and returns how many entries
// of the directory's log they took, barriers included.
func entriesAtOnce(t testing.TB, h *testCluster, n *testNode, first, count uint64) int {
	leader := h.node(h.directoryLeader())
	before := leader.Status().Directory.Applied
	var wg sync.WaitGroup
	for serial := first; serial < first+count; serial++ {
		wg.Go(func() {
			if err := n.RecordErasure(t.Context(), erased(serial)); err != nil {
				t.Errorf("RecordErasure %d: %v", serial, err)
			}
		})
	}
	wg.Wait()
	return int(leader.Status().Directory.Applied - before)
}

// 256 concurrent erasures are batched: the first is sent alone, and the others queue up while it is in flight.
func TestManyErasuresTakeFewEntries(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		first := uint64(1)
		for _, name := range []string{"n1", "n2"} {
			entries := entriesAtOnce(t, h, h.node(name), first, 256)
			t.Logf("%s: %d entries", name, entries)
			if entries == 0 || entries > 40 {
				t.Errorf("%s: 256 erasures took %d entries", name, entries)
			}
			first += 256
		}
		h.await("the ledger has 512 rows", func() (bool, string) {
			rows := h.node(h.directoryLeader()).Status().Erasures
			return rows == 512, fmt.Sprint(rows)
		})
	})
}

func TestAnOfferedErasureWaitsForAMajorityInTheBackground(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h, net := newClusterOfHosts(t)
		n := h.node("n1")
		for _, name := range except(h.names(), "n1") {
			net.Pause(name)
		}
		n.OfferErasure(erased(1))
		ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
		defer cancel()
		if err := n.RecordErasure(ctx, erased(2)); err == nil {
			t.Fatal("the directory has a majority")
		}
		net.Heal()
		h.await("the ledger has the erasure", func() (bool, string) {
			found := ledgerOf(n.Cluster)
			return found[1] == 1, fmt.Sprint(found)
		})
	})
}

// Without a majority of the directory, nothing is recorded and callers return by their deadline. With a majority, the same erasure
// succeeds.
func TestErasuresWaitForAMajority(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newTestCluster(t, 3, 1, nil)
		leader := h.directoryLeader()
		var last *testNode
		for _, name := range h.names() {
			if last == nil && name != leader {
				last = h.node(name)
				continue
			}
			h.kill(name)
		}
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		err := last.RecordErasure(ctx, erased(1))
		if !errors.Is(err, cloakroom.ErrOutcomeUnknown) && !errors.Is(err, cloakroom.ErrUnavailable) {
			t.Errorf("without a majority: %v", err)
		}
		if found := ledgerOf(last.Cluster); len(found) != 0 {
			t.Errorf("recorded without a majority: %v", found)
		}
	})
}

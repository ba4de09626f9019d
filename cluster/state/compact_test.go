package state

import (
	"bytes"
	"maps"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/securemem"
)

// agingShard is a machine beside a plain map of its field records.
type agingShard struct {
	*fixture
	r      *rand.Rand
	arena  *securemem.Arena
	people []pair
	want   map[cloakroom.RecordToken]string
	view   *View // nil if none is open
	viewed map[cloakroom.RecordToken]string
}

func newAgingShard(t *testing.T, r *rand.Rand) *agingShard {
	t.Helper()
	arena := newArena(t, 0)
	m, err := New(Config{Slab: arena.NewSlab("test"), SkipHash: true})
	if err != nil {
		t.Fatal(err)
	}
	return &agingShard{fixture: &fixture{Machine: m, t: t}, r: r, arena: arena, want: map[cloakroom.RecordToken]string{}}
}

// put writes n records of about one size. A quarter of them overwrite others.
func (s *agingShard) put(n int) {
	usual := []int{2, 5, 20, 60}[s.r.IntN(4)]
	for range n {
		p := pair{subject: randomToken(s.r), left: randomToken(s.r)}
		if len(s.people) > 0 && s.r.IntN(4) == 0 {
			p = s.people[s.r.IntN(len(s.people))]
		} else {
			s.people = append(s.people, p)
		}
		size, part := usual+s.r.IntN(3), randomToken(s.r)
		if s.r.IntN(100) == 0 {
			size = 1 + s.r.IntN(4000)
		}
		record := bytes.Repeat(part[:], size)
		s.want[p.left] = string(record)
		s.do(command.Command{Kind: command.Put, Subject: p.subject, Fields: []command.Field{{Token: p.left, Record: record}}})
	}
}

func (s *agingShard) erase(n int) {
	for range min(n, len(s.people)) {
		i, last := s.r.IntN(len(s.people)), len(s.people)-1
		p := s.people[i]
		s.people[i], s.people = s.people[last], s.people[:last]
		delete(s.want, p.left)
		s.do(command.Command{Kind: command.Erase, Subject: p.subject, Fields: []command.Field{{Token: p.left}}})
	}
}

// toggleView opens a view, or checks and releases the open one.
func (s *agingShard) toggleView() {
	if s.view == nil {
		s.view, _ = s.Snapshot()
		s.viewed = maps.Clone(s.want)
		return
	}
	var stream bytes.Buffer
	if _, err := s.view.WriteTo(&stream); err != nil {
		s.t.Fatal(err)
	}
	got := map[cloakroom.RecordToken]string{}
	err := Scan(&stream, func(token cloakroom.RecordToken, record []byte, isSubject bool) error {
		if !isSubject {
			got[token] = string(record)
		}
		return nil
	})
	if err != nil || !maps.Equal(got, s.viewed) {
		s.t.Fatalf("a snapshot of %d records differs from the map of %d: %v", len(got), len(s.viewed), err)
	}
	s.view.Release()
	s.view = nil
}

func (s *agingShard) check() {
	for token, want := range s.want {
		if s.record(token) != want {
			s.t.Fatalf("record %x has changed", token)
		}
	}
}

func (s *agingShard) compactFully() {
	for range 2 {
		s.Compact(func() bool { return true })
		s.arena.PlanCompaction()
	}
}

// TestCompactionKeepsAllRecordsAmidWritesSnapshotsAndRestores puts, erases, takes snapshots and restores, also between any two steps
// of a compaction.
func TestCompactionKeepsAllRecordsAmidWritesSnapshotsAndRestores(t *testing.T) {
	rounds := 20
	if testing.Short() {
		rounds = 6
	}
	s := newAgingShard(t, seeded(t))
	disturb := func() bool {
		switch n := s.r.IntN(300); {
		case n < 30:
			s.put(s.r.IntN(100))
		case n < 60:
			s.erase(s.r.IntN(100))
		case n < 63, s.view != nil && n < 200:
			s.toggleView()
		case n == 299:
			if err := s.Restore(bytes.NewReader(streamOf(t, s.Machine))); err != nil {
				t.Fatal(err)
			}
		}
		return s.r.IntN(200) != 0
	}
	for range rounds {
		s.put(s.r.IntN(12_000))
		s.erase(s.r.IntN(len(s.people) + 1))
		for range 3 {
			s.Compact(disturb)
			s.arena.PlanCompaction()
		}
		s.check()
	}
	if s.view != nil {
		s.toggleView()
	}
	s.erase(len(s.people) * 2 / 3)
	before := streamOf(t, s.Machine)
	s.compactFully()
	if !bytes.Equal(streamOf(t, s.Machine), before) {
		t.Error("compaction has changed the snapshot")
	}
	fresh := newMachine(t)
	if err := fresh.Restore(bytes.NewReader(before)); err != nil {
		t.Fatal(err)
	}
	if got, want := s.Stats().Slab, fresh.Stats().Slab; got.Slots != want.Slots || got.Mapped > want.Mapped*12/10+512<<10 {
		t.Errorf("got %+v, and a restored machine has %+v", got, want)
	}
}

func TestCompactionWaitsForASnapshot(t *testing.T) {
	s := newAgingShard(t, rand.New(rand.NewPCG(1, 2)))
	s.put(5000)
	s.erase(3000)
	s.toggleView()
	before := s.Stats().Slab
	if s.compactFully(); s.Stats().Slab != before || s.arena.Reclaimable() == 0 {
		t.Errorf("under a snapshot, %+v became %+v", before, s.Stats().Slab)
	}
	s.toggleView()
	if s.compactFully(); s.Stats().Slab.Mapped >= before.Mapped || s.arena.Reclaimable() != 0 {
		t.Errorf("after the snapshot, %+v became %+v", before, s.Stats().Slab)
	}
}

// Run it with -race.
func TestReadsAndWritesStayConsistentWhileCompacting(t *testing.T) {
	s := newAgingShard(t, seeded(t))
	pairs := make([]pair, 500)
	for i := range pairs {
		pairs[i] = pair{randomToken(s.r), randomToken(s.r), randomToken(s.r)}
		s.do(pairs[i].put(1))
		s.put(20)
	}
	var done atomic.Bool
	var group sync.WaitGroup
	defer group.Wait()
	defer done.Store(true)
	group.Go(func() { readPairs(t, s.Machine, pairs, rand.New(rand.NewPCG(1, 2)), &done) })
	for range 3 {
		var compaction sync.WaitGroup
		s.erase(len(s.people) / 2)
		compaction.Go(s.compactFully)
		s.put(500)
		compaction.Wait()
	}
	s.check()
}

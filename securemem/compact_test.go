package securemem

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

// holding is a cell, or else a run of pages, that is filled with one byte other than 0.
type holding struct {
	ref   Ref
	pages []byte
	fill  byte
}

// slabOwner holds cells and pages, as a shard does.
type slabOwner struct {
	*Slab
	held []holding
}

func (o *slabOwner) content(h holding) []byte {
	if h.ref == 0 {
		return h.pages
	}
	return o.Bytes(h.ref)
}

// add allocates a cell of n bytes, or -n pages. It reports whether there was room.
func (o *slabOwner) add(n int) bool {
	var err error
	h := holding{fill: byte(1 + len(o.held)%255)}
	if n < 0 {
		h.pages, err = o.AllocPages(-n * pageBytes)
	} else {
		h.ref, _, err = o.Alloc(n)
	}
	if err == nil {
		copy(o.content(h), bytes.Repeat([]byte{h.fill}, len(o.content(h))))
		o.held = append(o.held, h)
	}
	return err == nil
}

func (o *slabOwner) keepOneIn(n int, r *rand.Rand) {
	o.held = slices.DeleteFunc(o.held, func(h holding) bool {
		switch {
		case r.IntN(n) == 0:
			return false
		case h.ref == 0:
			o.FreePages(h.pages)
		default:
			o.Free(h.ref)
		}
		return true
	})
}

func runStep(step func()) bool {
	step()
	return true
}

func (o *slabOwner) compact() (passes int) {
	o.Compact(runStep, func(c *Compaction) bool {
		passes++
		for i := range o.held {
			if h := &o.held[i]; h.ref == 0 {
				h.pages = c.MovePages(h.pages)
			} else {
				h.ref = c.Move(h.ref)
			}
		}
		return true
	})
	return passes
}

// checkContent checks that the owners' bytes are intact, and that all others are wiped. It returns the bytes that take RAM.
func checkContent(t *testing.T, a *Arena, owners ...*slabOwner) (resident int64) {
	t.Helper()
	stray := 0
	for _, o := range owners {
		for _, h := range o.held {
			b := o.content(h)
			if bytes.Count(b, []byte{h.fill}) != len(b) {
				t.Fatalf("%d bytes have changed", len(b))
			}
			stray -= len(b)
		}
	}
	for _, r := range a.regions {
		for i, touched := range r.touched {
			if touched {
				resident += groupBytes
				stray += groupBytes - bytes.Count(r.mem.bytes()[i*groupBytes:][:groupBytes], []byte{0})
			}
		}
	}
	if stray != 0 {
		t.Errorf("%d bytes are not wiped", stray)
	}
	return resident
}

func TestCompactionShrinksAFragmentedArenaToNearlyItsLiveSize(t *testing.T) {
	for name, size := range map[string]func(*rand.Rand) int{
		"one size":     func(*rand.Rand) int { return 400 },
		"many sizes":   func(r *rand.Rand) int { return 400 + r.IntN(30) },
		"medium cells": func(r *rand.Rand) int { return 4000 + r.IntN(sharedCells-4000) },
		"large cells":  func(r *rand.Rand) int { return sharedCells + r.IntN(MaxCell-sharedCells) },
		"pages":        func(r *rand.Rand) int { return -1 << r.IntN(4) },
		"some of each": func(r *rand.Rand) int { return []int{70, 300, 3900, 40_000, -1, -8}[r.IntN(6)] },
	} {
		t.Run(name, func(t *testing.T) {
			r := rand.New(rand.NewPCG(1, 2))
			slab, a := testSlab(t, 32<<20)
			owners := []*slabOwner{{Slab: slab}, {Slab: a.NewSlab("other")}}
			for owners[r.IntN(2)].add(size(r)) {
			}
			if a.Reclaimable() != 0 || owners[0].compact() != 0 {
				t.Error("a slab without gaps is compacted")
			}
			for _, keep := range []int{3, 8} {
				for _, o := range owners {
					o.keepOneIn(keep, r)
				}
				before, estimate := a.Stats(), a.Reclaimable()
				for range 3 {
					for _, o := range owners {
						o.compact()
					}
					a.PlanCompaction()
				}
				mapped, fresh := a.Stats().Mapped, freshSize(t, owners)
				if gain := before.Mapped - mapped; estimate < gain/3 || estimate > before.Reusable {
					t.Errorf("estimated %d of %d unused bytes, and got %d", estimate, before.Reusable, gain)
				}
				if resident := checkContent(t, a, owners...); mapped > fresh*11/10+2*chunkBytes || resident > mapped+3*groupBytes {
					t.Errorf("one in %d kept: %d bytes mapped and %d resident, and new slabs take %d", keep, mapped, resident, fresh)
				}
				if a.Reclaimable() != 0 || owners[0].compact() != 0 {
					t.Error("compaction does not end")
				}
			}
		})
	}
}

// freshSize returns the memory that the owners would hold after a restart.
func freshSize(t *testing.T, owners []*slabOwner) int64 {
	t.Helper()
	_, a := testSlab(t, 32<<20)
	for _, o := range owners {
		fresh := slabOwner{Slab: a.NewSlab("fresh")}
		for _, h := range o.held {
			if h.ref == 0 {
				fresh.add(-len(h.pages) / pageBytes)
			} else {
				fresh.add(len(o.content(h)))
			}
		}
	}
	return a.Stats().Mapped
}

// A replica stops if a command finds no memory, so the chunks that are being emptied must stay usable.
func TestAPausedCompactionLeavesAllFreeCellsAllocatable(t *testing.T) {
	slab, a := testSlab(t, 4<<20)
	o := &slabOwner{Slab: slab}
	for o.add(500) {
	}
	all := len(o.held)
	o.keepOneIn(2, rand.New(rand.NewPCG(1, 2)))
	o.Compact(runStep, func(*Compaction) bool { return false })
	if a.Reclaimable() == 0 {
		t.Error("the gaps are forgotten")
	}
	for o.add(500) {
	}
	if o.compact(); len(o.held) != all {
		t.Errorf("%d cells fit, want %d", len(o.held), all)
	}
	checkContent(t, a, o)
}

func TestMovedCellsGetRandomPositions(t *testing.T) {
	slab, _ := testSlab(t, 4<<20)
	o := &slabOwner{Slab: slab}
	for o.add(200) {
	}
	o.keepOneIn(3, rand.New(rand.NewPCG(1, 2)))
	before := slices.Clone(o.held)
	o.compact()
	moved, rising, last := 0, 0, Ref(0)
	for i, h := range o.held {
		if h.ref != before[i].ref {
			if h.ref&cellMask > last {
				rising++
			}
			moved, last = moved+1, h.ref&cellMask
		}
	}
	if moved < 1000 || rising < moved/3 || rising > moved*2/3 {
		t.Errorf("%d of %d moved cells lie behind the one before", rising, moved)
	}
}

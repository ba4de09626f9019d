package securemem

import (
	"bytes"
	"math/rand/v2"
	"os/exec"
	"testing"
	"time"
)

// TestCellsKeepTheirBytesThroughRandomAllocationsAndFrees runs random operations against a map.
func TestCellsKeepTheirBytesThroughRandomAllocationsAndFrees(t *testing.T) {
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d", seed)
	rng := rand.New(rand.NewPCG(seed, 0))
	m := openTest(t, Config{Lock: LockOff, Limit: 64 << 20})
	s := m.Arena().NewSlab("test")
	live := map[Ref][]byte{}
	var refs []Ref
	for range 60_000 {
		if len(refs) > 0 && rng.IntN(100) < 45 {
			i := rng.IntN(len(refs))
			ref := refs[i]
			refs[i] = refs[len(refs)-1]
			refs = refs[:len(refs)-1]
			want := live[ref]
			if got := s.Bytes(ref)[:len(want)]; !bytes.Equal(got, want) {
				t.Fatalf("cell %d changed", ref)
			}
			delete(live, ref)
			s.Free(ref)
			continue
		}
		n := 1 + rng.IntN(200)
		if rng.IntN(50) == 0 {
			n = 1 + rng.IntN(MaxCell)
		}
		ref, b, err := s.Alloc(n)
		if err != nil {
			continue
		}
		if ref == 0 || live[ref] != nil {
			t.Fatalf("ref %d given twice", ref)
		}
		if len(b) < n || bytes.ContainsFunc(b, func(r rune) bool { return r != 0 }) {
			t.Fatalf("cell of %d bytes for %d is short or not zero", len(b), n)
		}
		for i := range b[:n] {
			b[i] = byte(rng.Uint32())
		}
		live[ref] = bytes.Clone(b[:n])
		refs = append(refs, ref)
	}
	for _, ref := range refs {
		if !bytes.Equal(s.Bytes(ref)[:len(live[ref])], live[ref]) {
			t.Fatalf("cell %d changed", ref)
		}
		s.Free(ref)
	}
	if got := s.Stats(); got != (SlabStats{}) {
		t.Errorf("stats of an emptied slab: %+v", got)
	}
	if got := m.Arena().Stats(); got.Mapped != 0 || got.Used != 0 || got.Free != got.Limit {
		t.Errorf("stats of an emptied arena: %+v", got)
	}
}

// testSlab is a slab with an arena of its own.
func testSlab(t *testing.T, limit int64) (*Slab, *Arena) {
	t.Helper()
	m := openTest(t, Config{Lock: LockOff, Limit: limit})
	return m.Arena().NewSlab("test"), m.Arena()
}

func mustAlloc(t *testing.T, s *Slab, n int) (Ref, []byte) {
	t.Helper()
	ref, b, err := s.Alloc(n)
	if err != nil {
		t.Fatal(err)
	}
	return ref, b
}

// TestCellPositionHidesAllocationOrder checks that the positions of cells in a chunk do not reveal their order. A
// correct allocator fails less than once in 10^30 runs.
func TestCellPositionHidesAllocationOrder(t *testing.T) {
	s, _ := testSlab(t, 4<<20)
	const n = 1000
	for range 16384/100 + 32768/100 + 65536/100 { // the class's first, smaller chunks
		mustAlloc(t, s, 100)
	}
	rising, sum := 0, 0
	places := make([]int, n)
	for i := range places {
		ref, _ := mustAlloc(t, s, 100)
		places[i] = int(ref & cellMask)
		if i > 0 && places[i] > places[i-1] {
			rising++
		}
		if i < 100 {
			sum += places[i]
		}
	}
	if rising < n/3 || rising > n*2/3 {
		t.Errorf("%d of %d cells lie behind the one before", rising, n)
	}
	if mean, cells := sum/100, chunkBytes/100; mean < cells/4 || mean > cells*3/4 {
		t.Errorf("the first hundred cells lie around %d of %d", mean, cells)
	}
}

func TestFreeWipesAtOnce(t *testing.T) {
	for _, n := range []int{20, 700, 30 << 10, MaxCell} {
		s, _ := testSlab(t, 4<<20)
		mustAlloc(t, s, n) // keeps the chunk
		ref, b := mustAlloc(t, s, n)
		copy(b, marker)
		s.Free(ref)
		if !bytes.Equal(b, make([]byte, len(b))) {
			t.Errorf("cell of %d bytes is not wiped", n)
		}
	}
}

func TestSlabPanicsOnDoubleFreeOrInvalidReference(t *testing.T) {
	s, _ := testSlab(t, 4<<20)
	ref, _ := mustAlloc(t, s, 50)
	mustAlloc(t, s, 50)
	s.Free(ref)
	wantPanic(t, "second Free", func() { s.Free(ref) })
	wantPanic(t, "Free of 0", func() { s.Free(0) })
	wantPanic(t, "Free of a row that is not there", func() { s.Free(1 << 31) })
	pages, err := s.AllocPages(8192)
	if err != nil {
		t.Fatal(err)
	}
	s.FreePages(pages[:4096])
	wantPanic(t, "FreePages of half-freed pages", func() { s.FreePages(pages) })
}

func TestAllocRefusesInvalidSizes(t *testing.T) {
	s, _ := testSlab(t, 4<<20)
	for _, n := range []int{-1, 0, MaxCell + 1} {
		if _, _, err := s.Alloc(n); err == nil {
			t.Errorf("cell of %d bytes", n)
		}
	}
	for _, n := range []int{-4096, 0, 100, 132 << 10} {
		if _, err := s.AllocPages(n); err == nil {
			t.Errorf("pages of %d bytes", n)
		}
	}
}

func TestAllocatedPagesAreZeroedAlignedAndDisjoint(t *testing.T) {
	s, arena := testSlab(t, 16<<20)
	var all [][]byte
	for round := range 3 {
		for n := pageBytes; n <= chunkBytes; n += pageBytes {
			b, err := s.AllocPages(n)
			if err != nil {
				t.Fatal(err)
			}
			if len(b) != n || cap(b) != n || uintptr(spanOf(b).at)%pageBytes != 0 || !bytes.Equal(b, make([]byte, n)) {
				t.Fatalf("round %d: pages of %d bytes: len %d, cap %d, or not zero or aligned", round, n, len(b), cap(b))
			}
			for i := range b {
				b[i] = byte(n / pageBytes)
			}
			all = append(all, b)
		}
		rand.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
		for _, b := range all[len(all)/2:] {
			if bytes.Count(b, b[:1]) != len(b) {
				t.Fatal("pages overlap")
			}
			s.FreePages(b)
		}
		all = all[:len(all)/2]
	}
	for _, b := range all {
		s.FreePages(b)
	}
	if got := arena.Stats(); got.Mapped != 0 || got.Used != 0 {
		t.Errorf("stats %+v", got)
	}
}

// TestTheCompilerCanInlineBytesOpenAndEncrypt asks the compiler whether Bytes is inlined, because a call would cost
// more than its body.
func TestTheCompilerCanInlineBytesOpenAndEncrypt(t *testing.T) {
	goTool, err := exec.LookPath("go")
	if err != nil {
		t.Skip("the go tool is not in the path")
	}
	out, err := exec.CommandContext(t.Context(), goTool, "build", "-gcflags=-m", ".").CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, method := range []string{"(*Slab).Bytes", "(*AEAD).Open", "(*Block).Encrypt"} {
		if !bytes.Contains(out, []byte("can inline "+method)) {
			t.Errorf("%s is not inlined", method)
		}
	}
}

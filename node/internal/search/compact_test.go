package search

import (
	"bytes"
	"testing"

	"cloakroom/securemem"
)

func TestCompactionMovesEveryPartOfTheIndex(t *testing.T) {
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff})
	if err != nil {
		t.Fatal(err)
	}
	defer memory.Close()
	x, err := New(Config{Memory: memory, HasFreeMemory: func(int) bool { return true }})
	if err != nil {
		t.Fatal(err)
	}
	defer x.Close()
	var kept []*array
	var gaps []array
	for id := range 16 {
		g := &segment{fields: make([]fieldIndex, 1)}
		x.shards[id].segments = []*segment{g}
		for _, a := range []*array{&g.tokens, &g.fields[0].hashes, &g.fields[0].filter.words, &g.fields[0].columns} {
			*a, _ = x.store.newArray(maxPage, 1)
			copy(a.cell(0), bytes.Repeat([]byte{byte(a.id)}, maxPage))
			gap, _ := x.store.newArray(maxPage, 3)
			kept, gaps = append(kept, a), append(gaps, gap)
		}
	}
	for i := range gaps {
		x.store.free(&gaps[i])
	}
	x.compact(t.Context())
	if s := x.store.slab.Stats(); s.Mapped != s.Used {
		t.Errorf("%d bytes hold an index of %d", s.Mapped, s.Used)
	}
	for _, a := range kept {
		if bytes.Count(a.cell(0), []byte{byte(a.id)}) != maxPage {
			t.Errorf("array %d has changed", a.id)
		}
	}
}

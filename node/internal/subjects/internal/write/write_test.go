package write

import (
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"cloakroom"
	"cloakroom/node/internal/api"
	"cloakroom/node/internal/subjects/internal/store"
)

func TestAWorkspaceIsWipedWhenItReturnsToThePool(t *testing.T) {
	var pool workspaces
	m := pool.get()
	outgrown := resize(&m.encrypted, 4)
	outgrown[3] = 1
	resize(&m.encrypted, 40)[39] = 1
	resize(&m.encrypted, 20)[19] = 1
	resize(&m.drafts, 3)[2].id[0] = 1
	resize(&m.values, 3)[2].replaces = true
	resize(&m.fields, 3)[2].Token[0] = 1
	resize(&m.commands, 3)[2].Subject[0] = 1
	m.takeIDs()
	m.columns, m.tokens = append(m.columns, 1), append(m.tokens, cloakroom.RecordToken{1})
	if resize(&m.drafts, 3)[2].id[0] != 1 {
		t.Error("a retry lost its drafts")
	}
	pool.put(m)
	if outgrown[3] != 0 {
		t.Error("an outgrown list is not wiped")
	}
	for field, list := range reflect.ValueOf(m).Elem().Fields() {
		for _, element := range list.Slice(0, list.Cap()).Seq2() {
			if !element.IsZero() {
				t.Errorf("%s is not wiped", field.Name)
			}
		}
	}
}

func TestPendingByShardIsAStableSort(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	w := &write{Operation: &Operation{Batch: true}, retry: true, drafts: make([]draft, 2000), results: make([]api.Deposited, 2000)}
	var want []int
	for i := range w.drafts {
		if w.drafts[i].shard = cloakroom.ShardID(random.IntN(cloakroom.MaxShards)); i%3 > 0 {
			w.results[i].Err, want = store.ErrChanged, append(want, i)
		}
	}
	slices.SortStableFunc(want, func(a, b int) int { return int(w.drafts[a].shard) - int(w.drafts[b].shard) })
	if got := w.pendingByShard(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// If one shard fails, the write still returns the indexes of the other shards.
func TestAWriteKeepsEachShardsLatestIndexAndIgnoresAnEmptyOne(t *testing.T) {
	var w write
	first := cloakroom.Index{Shard: 0, Generation: 1, Index: 7}
	for _, at := range []cloakroom.Index{first, {Shard: 2, Generation: 1, Index: 3}, {}} {
		w.reached(at)
	}
	if want := []cloakroom.Index{first, {Shard: 2, Generation: 1, Index: 3}}; !slices.Equal(w.at, want) {
		t.Errorf("the write answers %v, want %v", w.at, want)
	}
	later := cloakroom.Index{Shard: 0, Generation: 1, Index: 9}
	if w.reached(later); w.at[0] != later {
		t.Errorf("after a second try: %v", w.at[0])
	}
}

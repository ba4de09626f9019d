package reconcile

import (
	"testing"

	"cloakroom/cluster/directory/directorytest"
	"cloakroom/cluster/placement"
)

func TestAReplicaThatStopsGrowingHasFailedAndItsNodeIsAvoided(t *testing.T) {
	w := directorytest.New(1, 3, func(int) int { return 0 })
	w.Apply(w.Join(w.View(), "n2"))
	n2, _ := w.View().Node("n2")
	w.Apply(w.Add(w.View(), 1, n2))
	h, id := moveHistory{backoffs: map[placement.Target]backoff{}}, w.View().Shards[0].Replicas[1].ID
	at := func(tick, bytes int64) placement.Health {
		health := placement.Health{Usage: map[string]placement.Usage{"n2": {Replicas: map[string]placement.ReplicaUsage{id: {Bytes: bytes}}}}}
		h.addTo(&health, w.View(), tick)
		return health
	}
	for i, step := range [][2]int64{{0, 1}, {stallTicks + 1, 2}, {2 * stallTicks, 2}, {3 * stallTicks, 2}} {
		if got := at(step[0], step[1]).Usage["n2"].Replicas[id].Failed; got != (i == 3) {
			t.Errorf("at tick %d: failed is %t", step[0], got)
		}
	}
	target := placement.Target{Group: 1, Incarnation: n2.Incarnation}
	for _, ticks := range []int64{4, 8, 16, 32, 64, 64} {
		if h.noteFailure(w.View(), id, 0); !at(ticks-1, 0).Avoid[target] || at(ticks, 0).Avoid[target] {
			t.Errorf("the node is not avoided for %d ticks", ticks)
		}
	}
}

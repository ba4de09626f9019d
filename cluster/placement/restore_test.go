package placement_test

import (
	"slices"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// Shards that are still in the backup take no memory. So the watermarks used to leave the node with the backup as full as
// the others, and without room for the next shard.
func TestARestoreFitsOnTheComputedNumberOfNodes(t *testing.T) {
	for seed := range uint64(60) {
		shards, perNode := []int{4, 6, 16}[seed%3], 2+int(seed/3%2)
		m := newModel(seeded{t, seed}, seed, shards, 1, slices.Repeat([]int64{1000}, placement.NodesFor(shards, 3, perNode))...)
		size := (700 + m.rand.Int64N(200)) * mib / int64(perNode)
		m.v.Restore = &directory.Restore{}
		for i := range m.v.Shards {
			s := &m.v.Shards[i]
			s.Replicas, s.Loss, s.Seed = nil, &directory.Loss{}, &directory.Seed{Copy: directory.BackupFile}
			m.put(i, "n1", directory.Voter)
		}
		for i := range m.v.Shards {
			for steps := 0; m.left("n1") < size; steps++ {
				if !m.advance() || steps > 1000 {
					m.t.Fatalf("no room for shard %d\n%v", i, m)
				}
			}
			m.v.Shards[i].Seed, m.sizes[i] = nil, size-m.rand.Int64N(size/200)
		}
		if m.settle(); m.short() > 0 {
			m.t.Fatalf("copies are missing\n%v", m)
		}
	}
}

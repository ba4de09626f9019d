package placement_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// fourAt78 returns four equal nodes that use 78% of their limits.
func fourAt78(t *testing.T, shards int) *model {
	m := newModel(t, 1, shards, 1, 1000, 1000, 1000, 1000)
	m.resize(780 * mib * 4 / int64(3*shards))
	return m
}

func TestARepairLeavesRoomForDeposits(t *testing.T) {
	for shards, short := range map[int]int{4: 3, 16: 9, 64: 42} {
		m := fourAt78(t, shards)
		m.dead["n4"] = true
		m.settle()
		if m.short() != short || min(m.left("n1"), m.left("n2"), m.left("n3")) < 50*mib {
			t.Errorf("%d shards: %d lack a copy, want %d\n%v", shards, m.short(), short, m)
		}
		m.dead["n4"] = false
		if m.settle(); m.short() > 0 || m.left("n1") < 70*mib {
			t.Errorf("%d shards, after the return:\n%v", shards, m)
		}
	}
}

func TestShardsWithTheFewestCopiesGetRoomFirst(t *testing.T) {
	m := newModel(t, 1, 4, 1, 1000, 1000)
	m.resize(100 * mib)
	m.v.Shards[3].Replicas = nil
	m.put(3, "n1", directory.Voter)
	m.limits["n2"] = 400 * mib
	m.join(200*mib, "")
	if m.settle() != 1 || m.steps[0].Group != directory.ShardGroup(3) {
		t.Errorf("got %+v", m.steps)
	}
}

func TestANewNodeGetsOnlyTheReplicasThatFitItsMemoryAndDisk(t *testing.T) {
	for name, test := range map[string]struct{ size, limit, disk, want int64 }{
		"an equal node":            {100, 1000, 1000, 3},
		"a small node":             {100, 300, 1000, 1},
		"a tiny node":              {100, 100, 1000, 0},
		"beside full nodes":        {225, 1000, 1000, 3},
		"a nearly full disk":       {0, 1000, -1, 0},
		"a disk that is too small": {100, 1000, 99, 0},
	} {
		m := newModel(t, 1, 4, 1, 1000, 1000, 1000)
		m.resize(test.size * mib)
		m.disks[m.join(test.limit*mib, "")] = test.disk * mib
		if m.settle(); int64(loads(m.v)["n4"]) != test.want {
			t.Errorf("%s: want %d replicas\n%v", name, test.want, m)
		}
	}
}

func TestNoReplicaIsPlacedWithoutUsageReports(t *testing.T) {
	m := newModel(t, 1, 4, 1, 1000, 1000, 1000)
	m.join(1000*mib, "")
	for _, silent := range [][]string{{"n4"}, {"n1", "n2", "n3"}} {
		h := m.health()
		for _, name := range silent {
			delete(h.Usage, name)
		}
		if step, due := placement.Next(m.v, h, 2); due {
			t.Errorf("without %v: got %+v", silent, step)
		}
	}
}

func TestAnEqualMachineReplacesANearlyFullOne(t *testing.T) {
	m := newModel(t, 1, 16, 1, 1000, 1000, 1000)
	m.resize(55 * mib)
	m.node("n1").State = directory.Draining
	m.join(999*mib, "")
	if m.settle(); loads(m.v)["n1"] > 0 {
		t.Error(m)
	}
}

func TestFailedMovesBlockNoOthers(t *testing.T) {
	for _, state := range []directory.ReplicaState{directory.Preparing, directory.Voter} {
		m := newModel(t, 1, 8, 1, 1000, 1000, 1000)
		m.join(1000*mib, "")
		for shard := range 2 {
			m.failed[m.put(shard, "n4", state)] = true
			m.avoid[placement.Target{Group: directory.GroupID(shard + 1), Incarnation: "n4"}] = true
		}
		if m.settle(); loads(m.v)["n4"] != 6 || slices.Contains(standing(m.v, 1), "n4") || m.short() > 0 {
			t.Errorf("%s:\n%v", state, m)
		}
	}
}

// Earlier releases built successors that did not fit. Any replica of such a node could then be the one to fail.
func TestAnOverfilledClusterRegainsItsReplicasAfterANodeJoins(t *testing.T) {
	for seed := range uint64(100) {
		m := newModel(t, seed, 4, 1, 1000, 1000, 1000)
		m.resize(260 * mib)
		for n := range 3 {
			m.failed[m.v.Shards[m.rand.IntN(4)].Replicas[n].ID] = true
		}
		m.join(1000*mib, "")
		for range 3 {
			m.settle()
			for _, s := range m.v.Shards {
				for _, r := range s.Replicas {
					m.failed[r.ID] = m.failed[r.ID] && m.left(r.Node) < 0
				}
			}
		}
		if m.short() > 0 || min(m.left("n1"), m.left("n2"), m.left("n3")) < 0 {
			t.Fatalf("seed %d:\n%v", seed, m)
		}
	}
}

// The best placement of 48 replicas puts 7 on each small node.
func TestUnequalNodesHoldAtLeast90PercentOfTheBestPlacement(t *testing.T) {
	worst := 2.0
	for seed := range uint64(10) {
		m, total := newModel(t, seed, 16, 1, 1000, 1000, 1000, 2000, 2000), int64(0)
		for ; m.deposit(m.rand.IntN(16), mib/16); total += mib / 16 {
			if total%(8*mib) == 0 {
				m.advance()
			}
		}
		worst = min(worst, float64(total)/(16*900*mib/7))
	}
	if t.Logf("%.3f of the best placement", worst); worst < 0.9 {
		t.Fail()
	}
}

// drawCluster returns a cluster with unequal nodes, perhaps zones, and perhaps unequal shards.
func drawCluster(t testing.TB, seed uint64) (m *model, event func()) {
	d := rand.New(rand.NewPCG(seed, 2))
	spread, zones := d.Int64N(3)*450, 1+d.IntN(4)
	limit := func() int64 { return 1000 - spread + d.Int64N(3*spread+1) }
	limits := make([]int64, 3+d.IntN(4))
	for i := range limits {
		limits[i] = limit()
	}
	m = newModel(t, seed, 1<<d.IntN(5), zones, limits...)
	skew := 0.05 + float64(d.IntN(4)/3)
	return m, func() {
		switch n := &m.v.Nodes[d.IntN(len(m.v.Nodes))]; d.IntN(10) {
		case 0:
			m.join(limit()*mib, fmt.Sprint("zone-", d.IntN(zones)))
		case 1:
			n.State = directory.Draining
		case 2:
			m.dead[n.Name] = m.dead[n.Name] || m.short() == 0
		case 3:
			n.State, m.dead[n.Name] = directory.Member, false
		default:
			for i := range 4 * len(m.sizes) {
				m.deposit(i%len(m.sizes), int64((1+skew*d.Float64())*50*mib)/int64(len(m.sizes)))
			}
		}
	}
}

// seeded names the seed in a failure.
type seeded struct {
	*testing.T
	seed uint64
}

func (s seeded) Fatalf(format string, args ...any) {
	s.T.Fatalf("seed %d: %s", s.seed, fmt.Sprintf(format, args...))
}

func TestSeededClustersNeverOverfillAndComeToRest(t *testing.T) {
	seeds := uint64(10_000)
	if testing.Short() {
		seeds = 200
	}
	for seed := range seeds {
		m, event := drawCluster(seeded{t, seed}, seed)
		for range 14 {
			event()
			for left := m.rand.IntN(20); left > 0 && m.advance(); left-- {
			}
		}
		m.settle()
		// Sizes that go up and down a little may cross a limit once, but must not move a replica back and forth.
		for round := range 8 {
			for i := range m.sizes {
				m.sizes[i] += int64(1-(round+i)%2*2) * min(m.sizes[i], mib) / int64(4*len(m.sizes))
			}
			if m.settle() > 0 && round > 5 {
				m.t.Fatalf("not at rest: %+v\n%v", m.steps, m)
			}
		}
	}
}

func TestAVoterLeavesOnlyIfTheOthersHaveReported(t *testing.T) {
	m := newModel(t, 1, 1, 1, 1000, 1000, 1000)
	m.put(0, m.join(1000*mib, ""), directory.Voter)
	m.node("n1").State = directory.Draining
	h := m.health()
	delete(h.Usage, "n4") // its replica may have failed
	if step, due := placement.Next(m.v, h, 2); due {
		t.Errorf("got %+v", step)
	}
}

func TestTheSecondNodeKeepsItsReplicaEvenIfShortOfMemoryOrDisk(t *testing.T) {
	for name, fault := range map[string]func(m *model, id string){
		"with too little memory": func(m *model, id string) { m.limits["n2"], m.failed[id] = 50*mib, true },
		"with a nearly full disk, when a third joins": func(m *model, _ string) {
			m.disks["n2"] = -1
			m.join(1000*mib, "")
		},
	} {
		m := newModel(t, 1, 1, 1, 1000)
		m.resize(100 * mib)
		id := m.put(0, m.join(1000*mib, ""), directory.Preparing)
		fault(m, id)
		h := m.health()
		h.Built = map[string]bool{id: true}
		if step, due := placement.Next(m.v, h, 2); due && step.Kind == placement.Leave {
			t.Errorf("%s: got %+v", name, step)
		}
	}
}

// A repair used to fill a node completely if another node of the shard was nearly full.
func TestARepairFillsNoNodeInANearlyFullCluster(t *testing.T) {
	m := newModel(t, 1, 1, 1, 1005, 2000, 2000)
	m.resize(900*mib - 1)
	m.join(1000*mib, "")
	m.dead["n3"] = true
	if m.settle(); !m.deposit(0, mib) {
		t.Error(m)
	}
}

package placement_test

import (
	"slices"
	"testing"

	"cloakroom/cluster/directory"
)

func TestTheRemedyForAFullClusterSaysHowManyNodesMustJoin(t *testing.T) {
	for _, test := range []struct{ shards, zones, nodes, want int }{
		{4, 1, 1, 3}, {4, 1, 3, 1}, {4, 1, 4, 2}, {4, 1, 6, 6}, {4, 1, 12, 0}, {16, 1, 4, 1}, {16, 3, 3, 3}, {1, 1, 3, 0},
	} {
		m := newModel(t, 1, test.shards, test.zones, slices.Repeat([]int64{1000}, test.nodes)...)
		m.resize(899 * mib / int64(loads(m.v)["n1"]))
		s, r := m.forecast()
		if len(s.Full) != test.nodes || len(r.Join) != test.want || len(r.Raise) != test.nodes || r.Limit < 1058*mib || r.Limit > 1150*mib {
			t.Errorf("%+v: got %+v, %+v", test, s, r)
		}
	}
}

func TestTheForecastReportsAShortageBeforeAndAfterANodeIsLost(t *testing.T) {
	m := fourAt78(t, 4)
	if s, r := m.forecast(); s.Without == "" || s.Bytes != 780*mib || len(r.Join) != 1 || len(r.Raise) != 4 {
		t.Errorf("got %+v, %+v", s, r)
	}
	m.node("n4").State = directory.Draining
	if s, r := m.forecast(); s.Without != "" || len(s.Undrained["n4"]) != 3 || len(s.Missing) > 0 || len(r.Join) != 1 || len(r.Raise) != 3 {
		t.Errorf("in a drain: got %+v, %+v", s, r)
	}
	m.dead["n4"] = true
	if s, r := m.forecast(); len(s.Missing) != 3 || !slices.Equal(s.Down, []string{"n4"}) || len(r.Join) != 1 || len(r.Raise) > 0 {
		t.Errorf("after a loss, when no node can be restarted: got %+v, %+v", s, r)
	}
	m = newModel(t, 1, 4, 1, 1000, 1000, 1000)
	m.resize(200 * mib)
	if s, _ := m.forecast(); s.Bytes > 0 {
		t.Errorf("with as many nodes as replicas: got %+v", s)
	}
}

// The only node with room may already hold the shard that needs a place. Another replica must then move first.
func TestFourNodesTakeOverTheReplicasOfADeadFifthIfTheyJustFit(t *testing.T) {
	for seed := range uint64(100) {
		m := newModel(t, seed, 4, 1, 1000, 1000, 1000, 1000, 1000)
		for i := range m.v.Shards {
			m.v.Shards[i].Replicas = nil
			for _, n := range m.rand.Perm(5)[:3] {
				m.put(i, m.v.Nodes[n].Name, directory.Voter)
			}
		}
		m.settle()
		m.resize(260 * mib)
		s, _ := m.forecast()
		m.dead["n1"] = true
		if m.settle(); s.Bytes > 0 || m.short() > 0 {
			t.Fatalf("seed %d: %+v\n%v", seed, s, m)
		}
	}
}

// The forecast takes its steps one by one, and a cluster takes several at once. So they may differ where replicas only just fit.
func TestRemediesNearlyAlwaysEndTheShortage(t *testing.T) {
	seeds, tried, missed := uint64(1000), 0, 0
	if testing.Short() {
		seeds = 50
	}
	for seed := range seeds {
		m, event := drawCluster(seeded{t, seed}, seed)
		for range 12 {
			event()
			m.settle()
		}
		before, r := m.forecast()
		switch {
		case len(r.Join) > 0 && seed%2 == 0:
			for _, zone := range r.Join {
				m.join(m.limits[r.Like], zone)
			}
		case len(r.Raise) > 0:
			for _, name := range r.Raise {
				m.limits[name] = r.Limit
			}
		default:
			continue
		}
		m.settle()
		tried++
		if after, _ := m.forecast(); after.Bytes > 0 && (after.Without == "" || before.Without != "") {
			missed++
			t.Logf("seed %d: %+v leaves %+v of %+v\n%v", seed, r, after, before, m)
		}
	}
	if t.Logf("%d of %d remedies fell short", missed, tried); missed > tried/100 || tried < int(seeds/3) {
		t.Fail()
	}
}

// n4 is smaller than the limit that n3 needs, but only one of them has to grow.
func TestARemedyNamesOnlyTheNodesThatNeedIt(t *testing.T) {
	m := newModel(t, 1, 1, 1, 2000, 2000, 1000, 500)
	m.resize(600 * mib)
	m.settle()
	m.resize(890 * mib)
	if s, r := m.forecast(); len(r.Raise) != 1 {
		t.Errorf("got %+v, %+v", s, r)
	}
}

package placement_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// addReadReplicas turns the setting on, and gives each of the nodes a read replica of every shard that it lacks.
func (m *model) addReadReplicas(nodes ...string) {
	m.v.Settings.ReadReplicas = true
	for i := range m.v.Shards {
		s := &m.v.Shards[i]
		for _, node := range nodes {
			here := func(r directory.ReplicaInfo) bool { return r.Node == node }
			if !slices.ContainsFunc(s.Replicas, here) && !slices.ContainsFunc(s.ReadReplicas, here) {
				m.ids++
				r := directory.ReplicaInfo{ID: fmt.Sprint("r", m.ids), Node: node, Incarnation: node, State: directory.ReadOnly}
				s.ReadReplicas = append(s.ReadReplicas, r)
			}
		}
	}
}

// takeReadReplica deletes a read replica, and reports whether there was one with that ID.
func (m *model) takeReadReplica(shard int, id string) bool {
	s := &m.v.Shards[shard]
	before := len(s.ReadReplicas)
	s.ReadReplicas = slices.DeleteFunc(s.ReadReplicas, func(r directory.ReplicaInfo) bool { return r.ID == id })
	return len(s.ReadReplicas) < before
}

// stayingNodes returns the nodes that are neither dead nor draining.
func (m *model) stayingNodes() (names []string) {
	for _, n := range m.v.Nodes {
		if !m.dead[n.Name] && !n.Emptying() {
			names = append(names, n.Name)
		}
	}
	return names
}

func (m *model) readers() (nodes []string) {
	for _, s := range m.v.Shards {
		for _, r := range s.ReadReplicas {
			nodes = append(nodes, r.Node)
		}
	}
	slices.Sort(nodes)
	return slices.Compact(nodes)
}

func TestReadReplicasChangeNoForecastAndMovesStillEnd(t *testing.T) {
	seeds := uint64(300)
	if testing.Short() {
		seeds = 10
	}
	for seed := range seeds {
		m, event := drawCluster(seeded{t, seed}, seed)
		for range 14 {
			event()
			m.addReadReplicas(m.stayingNodes()...)
			m.settle()
		}
		shortage, remedy := m.forecast()
		for i := range m.v.Shards {
			m.v.Shards[i].ReadReplicas = nil
		}
		if plain, plainRemedy := m.forecast(); !reflect.DeepEqual(plain, shortage) || !reflect.DeepEqual(plainRemedy, remedy) {
			t.Fatalf("seed %d: with read replicas %+v and %+v, without %+v and %+v", seed, shortage, remedy, plain, plainRemedy)
		}
	}
}

func TestARepairPrefersAReadReplicaThatHasCaughtUpIfTheZonesAllowIt(t *testing.T) {
	for name, c := range map[string]struct {
		zones   int
		readers []string
		behind  string
		want    string
	}{
		"no read replica":         {zones: 1, want: "n4"},
		"one":                     {zones: 1, readers: []string{"n6"}, want: "n6"},
		"one of two is behind":    {zones: 1, readers: []string{"n5", "n6"}, behind: "n5", want: "n6"},
		"the only one is behind":  {zones: 1, readers: []string{"n6"}, behind: "n6", want: "n4"},
		"it is in the wrong zone": {zones: 3, readers: []string{"n6"}, want: "n4"},
	} {
		t.Run(name, func(t *testing.T) {
			m := newModel(t, 1, 1, c.zones, 1000, 1000, 1000, 1000, 1000, 1000)
			m.resize(10 * mib)
			m.addReadReplicas(c.readers...)
			m.behind = map[string]bool{c.behind: true}
			m.dead["n1"] = true
			m.settle()
			first := m.steps[0]
			promotes := first.Replica != ""
			if first.Kind != placement.Add || first.Node != c.want || promotes != slices.Contains(c.readers, c.want) {
				t.Errorf("got %+v, want a replica on %s", first, c.want)
			}
		})
	}
}

func TestAMoveForBalancePrefersAReadReplica(t *testing.T) {
	m := newModel(t, 1, 2, 1, 1000, 1000, 1000)
	m.resize(10 * mib)
	m.join(1000*mib, "zone-0")
	m.addReadReplicas("n4")
	m.v.Shards[0].ReadReplicas = nil
	m.settle()
	if first := m.steps[0]; first.Group != directory.ShardGroup(1) || first.Replica == "" {
		t.Errorf("got %+v, want the promotion of the read replica of shard 1", first)
	}
}

func TestReadReplicasLeaveIfTurnedOffDeadDrainingOrStillInMemory(t *testing.T) {
	for why, c := range map[placement.Reason]struct {
		change func(m *model)
		left   []string
	}{
		placement.TurnedOff: {func(m *model) { m.v.Settings.ReadReplicas = false }, nil},
		placement.Dead:      {func(m *model) { m.dead["n5"] = true }, []string{"n4"}},
		placement.Draining:  {func(m *model) { m.node("n5").State = directory.Draining }, []string{"n4"}},
		placement.InMemory: {func(m *model) {
			m.node("n5").Boot = 1
			for i := range m.v.Shards[0].Replicas {
				m.v.Shards[0].Replicas[i].Durable = true
			}
		}, []string{"n4"}},
	} {
		m := newModel(t, 1, 1, 1, 1000, 1000, 1000, 1000, 1000)
		m.addReadReplicas("n4", "n5")
		m.node("n4").State, m.node("n4").LeadersOnly = directory.Draining, true
		if m.settle() > 0 {
			t.Fatalf("steps without a reason: %+v", m.steps)
		}
		c.change(m)
		m.settle()
		if got := m.readers(); !slices.Equal(got, c.left) || m.steps[0].Why != why {
			t.Errorf("%s: read replicas are left on %v after %+v, want %v", why, got, m.steps, c.left)
		}
	}
}

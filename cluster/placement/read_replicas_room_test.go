package placement_test

import (
	"fmt"
	"math"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

// describePlan returns the steps of a plan in one line.
func describePlan(p placement.ReadReplicaPlan) (steps string) {
	for _, d := range p.Drop {
		steps += "drop " + d.ID + "; "
	}
	if p.Pause {
		steps += "pause; "
	}
	if p.Add != nil {
		steps += fmt.Sprintf("add %d %q; ", p.Add.Group, p.Add.ID)
	}
	for _, g := range p.Ask {
		steps += fmt.Sprintf("ask %d; ", g)
	}
	return steps
}

func TestPlanReadReplicas(t *testing.T) {
	type node = placement.LocalNode
	// The node has a voter and two read replicas of 100 bytes each, and is 30 % full.
	usual := func() *node {
		return &node{
			Room: placement.NodeRoom{Used: 300, Usable: 1000, FreeDisk: math.MaxInt64},
			Replicas: []placement.LocalReplica{
				{Group: 1, ID: "voter", Bytes: 100},
				{Group: 2, ID: "a", Bytes: 100, Read: true},
				{Group: 3, ID: "b", Bytes: 100, Read: true},
			},
			Missing: []directory.GroupID{5, 4},
			Sizes:   map[directory.GroupID]int64{4: 100, 5: 100, 6: 100},
		}
	}
	addWaiting := func(n *node) {
		n.Replicas = append(n.Replicas, placement.LocalReplica{Group: 6, ID: "c", Read: true, Waiting: true})
	}
	startLoading := func(n *node) {
		n.Replicas[2].Loading = true
		n.Replicas[2].Bytes = 0
	}
	for _, c := range []struct {
		name   string
		change func(n *node)
		steps  string
		why    placement.Reason
	}{
		{"room", func(*node) {}, `add 5 ""; `, ""},
		{"nothing is missing", func(n *node) { n.Missing, n.Blocked = nil, placement.Restoring }, "", ""},
		{"just enough memory", func(n *node) { n.Room.Used = 400 }, `add 5 ""; `, ""},
		{"too little memory", func(n *node) { n.Room.Used = 401 }, "ask 5; ask 4; ", placement.LowMemory},
		{"no limit", func(n *node) { n.Room.Usable = 0 }, `add 5 ""; `, ""},
		{"too little disk", func(n *node) { n.Room.FreeDisk = 2048 * mib }, "ask 5; ask 4; ", placement.LowDisk},
		{"no size", func(n *node) { n.Sizes = nil }, "ask 5; ask 4; ", placement.SizeUnknown},
		{"one leader is silent", func(n *node) { delete(n.Sizes, 5) }, `add 4 ""; `, ""},
		{"blocked", func(n *node) { n.Blocked = placement.NodeLeaves }, "", placement.NodeLeaves},
		{"loading", startLoading, "", placement.Loading},
		{"loading for long", func(n *node) { startLoading(n); n.Impatient = true }, `add 5 ""; `, ""},
		{"a listed one comes first", addWaiting, `add 6 "c"; `, ""},
		{"a listed one does not fit", func(n *node) { addWaiting(n); n.Room.Used = 401 }, "drop c; ", placement.LowMemory},

		{"nearly too full", func(n *node) { n.Room.Used = 700 }, "ask 5; ask 4; ", placement.LowMemory},
		{"too full", func(n *node) { n.Room.Used, n.Sizes = 701, nil }, "drop b; pause; ", placement.LowMemory},
		{"far too full", func(n *node) { n.Room.Used = 990 }, "drop b; drop a; pause; ", placement.LowMemory},
		{"too full once loaded", func(n *node) { startLoading(n); n.Room.Used = 601 }, "drop b; pause; ", placement.LowMemory},
		{"too full and blocked", func(n *node) { n.Room.Used, n.Blocked = 701, placement.Restoring }, "drop b; pause; ", placement.LowMemory},
		{"a full disk", func(n *node) { n.Room.FreeDisk = 1536*mib + 100 }, "drop b; pause; ", placement.LowDisk},
		{"out of memory", func(n *node) { n.OutOfMemory = true }, "drop b; drop a; pause; ", placement.LowMemory},
		{"out of memory without any", func(n *node) { n.OutOfMemory, n.Replicas = true, n.Replicas[:1] }, "", placement.LowMemory},
		{"the last copy stays", func(n *node) { n.Room.Used, n.Replicas[2].Last = 990, true }, "drop a; pause; ", placement.LowMemory},
		{"one has failed", func(n *node) { n.Replicas[1].Failed = true }, "drop a; pause; ", placement.ReplicaFailed},
		{"a voter has failed", func(n *node) { n.Replicas[0].Failed = true }, `add 5 ""; `, ""},
	} {
		n := usual()
		c.change(n)
		plan := placement.PlanReadReplicas(n)
		if got := describePlan(plan); got != c.steps || plan.Why != c.why {
			t.Errorf("%s: got %q because %q, want %q because %q", c.name, got, plan.Why, c.steps, c.why)
		}
		if want := c.why == placement.Loading; plan.AwaitsLoading != want {
			t.Errorf("%s: AwaitsLoading is %t", c.name, plan.AwaitsLoading)
		}
	}
}

package placement_test

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/directory/directorytest"
	"cloakroom/cluster/placement"
)

func mustApply(t *testing.T, w *directorytest.Walk, cmd *directory.Command) {
	t.Helper()
	if got := w.Apply(cmd); got.Code != directory.Done {
		t.Fatalf("%+v: %+v", cmd, got)
	}
}

// join adds a node whose zone is the first letter of its name. The letter n means no zone.
func join(t *testing.T, w *directorytest.Walk, name string) {
	t.Helper()
	cmd := w.Join(w.View(), name)
	cmd.PutNode.Level, cmd.PutNode.Node.Zone = w.View().Settings.Level, strings.Trim(name[:1], "n")
	mustApply(t, w, cmd)
}

// directoryVoters promotes and removes replicas of the directory until nothing is left to do,
// and returns the nodes that vote then. Like a leader, it promotes any replica that fits.
func directoryVoters(t *testing.T, w *directorytest.Walk, dead ...string) (nodes []string) {
	t.Helper()
	for range 100 {
		for _, n := range w.View().Nodes {
			if n.Active() && !slices.Contains(dead, n.Name) && !slices.Contains(standing(w.View(), directory.DirectoryGroup), n.Name) {
				mustApply(t, w, w.Add(w.View(), directory.DirectoryGroup, n))
			}
		}
		v, health := w.View(), seen(w.View(), nil, dead)
		limit, fits := placement.Votes(v, health, directory.DirectoryGroup)
		var candidate string
		nodes = nil
		for _, r := range v.Directory.Replicas {
			if _, ok := fits(&r); r.State == directory.Voter {
				nodes = append(nodes, r.Node)
			} else if r.State == directory.Leaving {
				mustApply(t, w, directorytest.Drop(directory.DirectoryGroup, r.ID))
			} else if ok {
				candidate = r.ID
			}
		}
		if candidate != "" && len(nodes) < limit {
			mustApply(t, w, directorytest.Set(directory.DirectoryGroup, candidate, directory.Voter))
		} else if len(settleAs(t, w, health)) == 0 && w.View().Epoch == v.Epoch {
			slices.Sort(nodes)
			return nodes
		}
	}
	t.Fatalf("no end: %+v", w.View().Directory)
	return nil
}

func TestTheDirectoryHasFiveVotersFromFiveNodesOn(t *testing.T) {
	w := zonedCluster(t, 2, "n2", "n3", "n4", "n5")
	want := func(when string, count int, dead ...string) {
		t.Helper()
		got := directoryVoters(t, w, dead...)
		if len(got) != count || slices.ContainsFunc(dead, func(name string) bool { return slices.Contains(got, name) }) {
			t.Fatalf("%s: the voters are %v, want %d living ones", when, got, count)
		}
		if on := standing(w.View(), 1); len(on) != 3 {
			t.Fatalf("%s: shard 0 is on %v", when, on)
		}
	}
	want("five nodes", 5)
	want("one is dead", 4, "n2")
	want("two are dead", 3, "n2", "n3")
	want("both are back", 5)
	join(t, w, "n6")
	want("six nodes", 5)
	want("one of six is dead", 5, "n1")
	mustApply(t, w, &directory.Command{RemoveNode: &directory.RemoveNode{Name: "n1", Dead: true}})
	want("it is removed", 5)
	mustApply(t, w, &directory.Command{DrainNode: &directory.DrainNode{Name: "n2", LeadersOnly: true}})
	want("one gives up its leads", 5)
	mustApply(t, w, &directory.Command{DrainNode: &directory.DrainNode{Name: "n2"}})
	want("one is drained", 3)
	if held := w.View().Holds("n2"); held != 0 {
		t.Errorf("the drained node holds %d replicas", held)
	}
	mustApply(t, w, &directory.Command{DrainNode: &directory.DrainNode{Name: "n2", Cancel: true}})
	want("the drain is cancelled", 5)
	mustApply(t, w, &directory.Command{RemoveNode: &directory.RemoveNode{Name: "n6", Dead: true}})
	if step, more := next(w.View()); more && step.Group == directory.DirectoryGroup {
		t.Errorf("a living voter leaves before the dead one has: %+v", step)
	}
	want("four nodes", 3)
}

func TestNoZoneHasThreeOfFiveVoters(t *testing.T) {
	for _, nodes := range []string{
		"a1 b1 c1 a2", // and n1, which counts as a zone
		"a1 b1 c1 a2 a3 a4",
		"a1 a2 a3 a4 b1 c1", // the zones appear after the votes were given
		"a1 a2 a3 a4 b1 b2 c1",
	} {
		w := zonedCluster(t, 1)
		var voters []string
		for name := range strings.FieldsSeq(nodes) {
			join(t, w, name)
			voters = directoryVoters(t, w)
		}
		zones := map[byte]int{}
		for _, name := range voters {
			zones[name[0]]++
		}
		if len(voters) != 5 || slices.Max(slices.Collect(maps.Values(zones))) > 2 {
			t.Errorf("%s: the voters are %v", nodes, voters)
		}
	}
}

func TestTheDirectoryKeepsThreeVotersIfAZoneWouldHoldThreeOfFive(t *testing.T) {
	w := zonedCluster(t, 1, "a1", "b1", "c1", "a2", "a3")
	directoryVoters(t, w)
	mustApply(t, w, &directory.Command{DrainNode: &directory.DrainNode{Name: "n1"}})
	if got := directoryVoters(t, w); len(got) != 3 || got[1] != "b1" || got[2] != "c1" {
		t.Errorf("the voters are %v, want one in each zone", got)
	}
}

func TestWithReplicationOneTheDirectoryKeepsOneVoter(t *testing.T) {
	w := directorytest.New(1, 1, func(int) int { return 0 })
	for _, name := range []string{"n2", "n3", "n4", "n5"} {
		join(t, w, name)
	}
	if got := placement.Voters(w.View(), directory.DirectoryGroup); got != 1 {
		t.Errorf("got %d voters", got)
	}
}

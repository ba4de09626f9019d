package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom/internal/sysapi"
)

// loseTwoHolders returns a cluster whose shard has stopped, because two of its three nodes are dead and removed.
func loseTwoHolders(t *testing.T, wall *clock) (s *testCluster, removed []string) {
	s = newCluster(t, options{nodes: 5, disk: "continuous", config: withClock(wall)})
	s.deposit(ada)
	return s, s.removeTwoHolders()
}

// removeTwoHolders kills two nodes of shard 0, and removes them as dead.
func (s *testCluster) removeTwoHolders() (removed []string) {
	t := s.t
	for _, r := range s.node.DirectoryView().Shards[0].Replicas {
		if r.Node != s.first && len(removed) < 2 {
			removed = append(removed, r.Node)
		}
	}
	slices.Sort(removed)
	s.kill(removed...)
	for _, name := range removed {
		await(t, name+" is removed", func() bool { return s.node.Operators().Remove(t.Context(), "operator", name, true) == nil })
	}
	return removed
}

func (s *testCluster) mustRecover() sysapi.RecoveryProgress {
	s.t.Helper()
	p := s.recover("")
	if p.State != sysapi.Recovered {
		s.t.Fatalf("got %+v", p)
	}
	return p
}

func TestOnlyAScheduledRotationWaitsForTheDisksOfRemovedNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates minutes of five nodes")
	}
	bubble(t, func(t *testing.T) {
		var wall clock
		s, removed := loseTwoHolders(t, &wall)
		s.mustRecover()
		overdue := func(epoch int) {
			t.Helper()
			wall.advance(25 * time.Hour)
			<-time.After(5 * time.Second) // several rounds of the rotator
			status := s.node.Keys().Status()
			if !hasOnlyEpoch(s.node, epoch) || !slices.Equal(status.RemovedDisks, removed) {
				t.Fatalf("got %+v, want no rotation, and the disks of %v", status, removed)
			}
		}
		s.must(s.node.Operators().ChangeSetting(t.Context(), "operator", "keys.rotate_every", "1d"))
		overdue(1)

		rotate(t, s.node)
		for _, h := range s.list() {
			h.awaitEpoch(2)
		}
		s.must(s.node.Operators().Wiped(t.Context(), removed[0]))
		removed = removed[1:]
		overdue(2)

		_, err := s.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		s.must(err)
		s.awaitEpoch(3)
	})
}

func TestARecoveryWarnsOfARotationThatThenEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("long: it simulates minutes of five nodes")
	}
	bubble(t, func(t *testing.T) {
		s, removed := loseTwoHolders(t, new(clock))
		rotate(t, s.node)
		await(t, "the rotation waits for the shard", func() bool { return waitsFor(t, s.node, "rewrap", "shard 0") })
		if p := s.mustRecover(); !strings.Contains(strings.Join(p.Plan.Warnings, " "), "a key rotation is under way") {
			t.Errorf("got the warnings %q", p.Plan.Warnings)
		}
		s.awaitEpoch(2)

		// A node that returns with logs under the retired key joins, and those logs hold the next rotation up.
		s.giveJoinToken(removed[0])
		s.start(removed[0]).waitReady()
		rotate(t, s.node)
		await(t, "the rotation waits for the logs", func() bool { return waitsFor(t, s.node, "forget", "holds old logs") })
		_, err := s.node.Operators().AcceptLoss(t.Context(), "operator", nil, true)
		s.must(err)
		s.awaitEpoch(3)
	})
}

package node_test

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

func TestANodeBeyondTheLimitIsRefusedBeforeItUsesItsToken(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		s.registerUpTo(directory.MaxNodes)
		refused := s.join("last")
		wantError(t, refused.waitFailed(), "the cluster has 64 nodes, the most that it can have: remove one")
		refused.close()
		if _, registered := s.node.DirectoryView().Node("last"); registered {
			t.Fatal("the node is registered")
		}
		s.must(s.node.RemoveDead(t.Context(), "n2"))
		s.start("last").waitReady()
	})
}

// registerUpTo lets nodes join that never start, until a cluster of one node has that many.
func (s *testCluster) registerUpTo(nodes int) {
	s.t.Helper()
	for i := 2; i <= nodes; i++ {
		if reply := askToJoin(s.t, fmt.Sprint("n", i), s.token(), fmt.Sprint(directory.Level)); reply.Verdict != wire.Granted {
			s.t.Fatalf("node %d: got %s: %s", i, reply.Verdict, reply.Text)
		}
	}
}

func TestOneOfSeveralNodesThatJoinAtOnceGetsTheLastPlace(t *testing.T) {
	if testing.Short() {
		t.Skip("long: several nodes join at once")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		s.registerUpTo(directory.MaxNodes - 1)
		var granted atomic.Int32
		var asking sync.WaitGroup
		for i, token := range [][]byte{s.token(), s.token(), s.token(), s.token()} {
			asking.Go(func() {
				if askToJoin(t, fmt.Sprint("late", i), token, fmt.Sprint(directory.Level)).Verdict == wire.Granted {
					granted.Add(1)
				}
			})
		}
		asking.Wait()
		if nodes := len(s.node.DirectoryView().Nodes); granted.Load() != 1 || nodes != directory.MaxNodes {
			t.Errorf("%d requests were granted, and the cluster has %d nodes; want 1 and %d", granted.Load(), nodes, directory.MaxNodes)
		}
	})
}

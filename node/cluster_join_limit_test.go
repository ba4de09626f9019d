package node_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"cloakroom/cluster/wire"
)

// The 17th node used up its token, stayed a member that could never start, and then kept the level from being raised.
func TestANodeBeyondTheLimitIsRefusedBeforeItUsesItsToken(t *testing.T) {
	for _, test := range []struct {
		level, most int
		want        string
		follow      func(s *testCluster) error
	}{
		{7, 16, "the cluster has 16 nodes, the most that level 7 allows: upgrade every node and run 'cloakroom settings set level ",
			func(s *testCluster) error { return s.node.OrderLevel(s.t.Context(), 8) }},
		{7, 16, "or remove a node", removeN2},
		{8, 64, "the cluster has 64 nodes, the most that it can have: remove one", removeN2},
	} {
		t.Run(fmt.Sprint("level ", test.level), func(t *testing.T) {
			bubble(t, func(t *testing.T) {
				s := newCluster(t, options{disk: "continuous", level: &test.level})
				for i := 2; i <= test.most; i++ {
					if reply := askToJoin(t, fmt.Sprint("n", i), s.token(), "8"); reply.Verdict != wire.Granted {
						t.Fatalf("node %d: got %s: %s", i, reply.Verdict, reply.Text)
					}
				}
				refused := s.join("last")
				if err := refused.waitFailed(); !strings.Contains(err.Error(), test.want) {
					t.Fatalf("got %q, want %q", err, test.want)
				}
				refused.close()
				if _, registered := s.node.DirectoryView().Node("last"); registered {
					t.Fatal("the node is registered")
				}
				s.must(test.follow(s))
				s.start("last").waitReady()
			})
		})
	}
}

func removeN2(s *testCluster) error { return s.node.RemoveDead(s.t.Context(), "n2") }

func TestOneOfSeveralNodesThatJoinAtOnceGetsTheLastPlace(t *testing.T) {
	if testing.Short() {
		t.Skip("long: several nodes join at once")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous", level: new(7)})
		for i := 2; i < 16; i++ {
			askToJoin(t, fmt.Sprint("n", i), s.token(), "8")
		}
		var granted atomic.Int32
		var asking sync.WaitGroup
		for i, token := range [][]byte{s.token(), s.token(), s.token(), s.token()} {
			asking.Go(func() {
				if askToJoin(t, fmt.Sprint("late", i), token, "8").Verdict == wire.Granted {
					granted.Add(1)
				}
			})
		}
		asking.Wait()
		if nodes := len(s.node.DirectoryView().Nodes); granted.Load() != 1 || nodes != 16 {
			t.Errorf("%d requests were granted, and the cluster has %d nodes; want 1 and 16", granted.Load(), nodes)
		}
	})
}

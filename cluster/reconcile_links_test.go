package cluster

import (
	"cmp"
	"context"
	"slices"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/test/simnet"
)

// newClusterOfHosts founds a balanced cluster of three nodes with disks, each on a host of its own.
func newClusterOfHosts(t *testing.T) (*testCluster, *simnet.Net) {
	net, err := simnet.New(simnet.Config{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	hosts, disks := map[string]*simnet.Host{}, newCrashDisks(t)
	for _, name := range []string{"n1", "n2", "n3"} {
		if hosts[name], err = net.Start(name); err != nil {
			t.Fatal(err)
		}
	}
	h := newTestClusterOver(t, nil, 3, 3, func(name string, cfg *nodeConfig) {
		disks.change(name, cfg)
		cfg.rewire, cfg.Network.Carrier, cfg.Network.Listen = nil, hosts[name], name+":8202"
	})
	disks.settle(h)
	h.awaitBalance(h.names()...)
	return h, net
}

// wantServed requires that the nodes write and read in every shard at the first attempt.
func (h *testCluster) wantServed(serial uint64, nodes ...string) {
	h.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	for i, name := range nodes {
		for shard := range cloakroom.ShardID(h.shards) {
			n, subject := h.node(name), 10*serial+uint64(i)
			written := n.deposit(ctx, shard, subject, "v")
			if got, err := n.readLinearizable(ctx, shard, subject); got != "v" || n.Stale(n.LeasedView(), 0) || n.Status().Unavailable > 0 {
				h.t.Fatalf("%s does not serve shard %d: %v; leaders %v", name, shard, cmp.Or(written, err), n.Leaders())
			}
		}
	}
}

// terms returns the term of each group at a node.
func (n *testNode) terms() (terms []uint64) {
	for g := range n.Directory().Groups() {
		terms = append(terms, n.groups.Group(g).Member().Replica.Term())
	}
	return terms
}

func TestLeadershipMovesOffANodeWithAFirewalledPortAndStaysStable(t *testing.T) {
	t.Parallel()
	// Node 0 leads the directory. Each pair is a node that dials, and the node that it cannot reach.
	inbound, outbound := [][2]int{{1, 0}, {2, 0}}, [][2]int{{0, 1}, {0, 2}}
	for _, tt := range []struct {
		name    string
		rule    simnet.Rule
		blocked [][2]int
		within  time.Duration
	}{
		{"connects and is silent", simnet.ConnectOnly, inbound, 10 * time.Second},
		{"drops", simnet.Drop, inbound, 10 * time.Second},
		{"rejects", simnet.Reject, inbound, 10 * time.Second},
		{"drops new connections", simnet.DropNew, inbound, 15 * time.Second},
		{"outbound", simnet.Drop, outbound, 10 * time.Second},
		{"for one node", simnet.Drop, inbound[:1], 10 * time.Second},
		{"between two nodes", simnet.Drop, [][2]int{{1, 0}, {0, 1}}, 10 * time.Second},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if testing.Short() && tt.rule != simnet.ConnectOnly {
				t.Skip("long: one rule is enough for the quick tests")
			}
			inBubble(t, func(t *testing.T) {
				h, net := newClusterOfHosts(t)
				advance(2 * time.Second)
				victim := h.node("n1").Leaders()[directory.DirectoryGroup]
				nodes := append([]string{victim}, slices.DeleteFunc(h.names(), func(name string) bool { return name == victim })...)
				for _, pair := range tt.blocked {
					net.SetRule(nodes[pair[0]], nodes[pair[1]], tt.rule)
				}
				advance(tt.within)
				h.wantServed(1, nodes[1:]...)
				if led := h.node(victim).groups.LedGroupIDs(); len(led) > 0 {
					t.Fatalf("%s leads %v", victim, led)
				}
				advance(5 * time.Second)
				before := h.node(nodes[2]).terms()
				advance(25 * time.Second) // with the time before, longer than the lease of a view
				h.wantServed(2, nodes[1:]...)
				if after := h.node(nodes[2]).terms(); !slices.Equal(before, after) {
					t.Errorf("the leaders keep changing: terms %v, then %v", before, after)
				}
				net.Heal()
				h.awaitBalance(h.names()...)
			})
		})
	}
}

package cluster

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/wire"
	"cloakroom/internal/test/simnet"
)

// fiveHosts is five nodes on hosts of their own, with one subject in each shard.
type fiveHosts struct {
	*testCluster
	net *simnet.Net
}

const fiveHostsShards = 6

func newFiveHosts(t *testing.T) fiveHosts {
	net, err := simnet.New(simnet.Config{Seed: 1})
	if err != nil {
		t.Fatal(err)
	}
	h := fiveHosts{net: net, testCluster: newTestClusterOver(t, nil, 5, fiveHostsShards, func(name string, cfg *nodeConfig) {
		host, err := net.Start(name)
		if err != nil {
			t.Fatal(err)
		}
		cfg.Network.Listen, cfg.Network.Carrier = name+":0", host
	})}
	t.Cleanup(net.Heal)
	h.await("replicas stay where they are", func() (bool, string) { return h.placed(h.names()) })
	for shard := range cloakroom.ShardID(fiveHostsShards) {
		if err := h.node("n1").depositWithRetry(t.Context(), shard, 1, "value"); err != nil {
			t.Fatal(err)
		}
	}
	<-time.After(3 * local.TickInterval) // every node has asked the others since
	return h
}

// holders returns the nodes with a replica of the shard.
func (h fiveHosts) holders(shard cloakroom.ShardID) (nodes []string) {
	for _, r := range h.node(h.names()[0]).Directory().Shards[shard].Replicas {
		nodes = append(nodes, r.Node)
	}
	return nodes
}

func except(nodes []string, but ...string) []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(node string) bool { return slices.Contains(but, node) })
}

// page reads all shards at a node, within the five seconds that a resolve has.
func (h fiveHosts) page(node string, consistency cloakroom.Consistency) (failed []cloakroom.ShardID, took time.Duration) {
	h.t.Helper()
	var dst command.Records
	parts, spans := make([]Part, fiveHostsShards), dst.Extend(fiveHostsShards)
	for i := range parts {
		parts[i] = Part{Shard: cloakroom.ShardID(i), Tokens: []cloakroom.RecordToken{put(1, 0).Fields[0].Token}, Spans: spans[i : i+1]}
	}
	ctx, cancel := context.WithTimeout(h.t.Context(), 5*time.Second)
	defer cancel()
	begin := time.Now()
	h.node(node).ReadParts(ctx, consistency, parts, &dst)
	for i, p := range parts {
		if errors.Is(p.Err, cloakroom.ErrUnavailable) {
			failed = append(failed, p.Shard)
		} else if p.Err != nil || string(dst.At(i)) != "value" {
			h.t.Errorf("%s reads %q of shard %d: %v", node, dst.At(i), i, p.Err)
		}
	}
	return failed, time.Since(begin)
}

// wantPages checks that each node reads a page at each consistency level without waiting, and that only those shards are missing.
func (h fiveHosts) wantPages(nodes []string, down []cloakroom.ShardID) {
	h.t.Helper()
	for _, node := range nodes {
		for _, consistency := range []cloakroom.Consistency{cloakroom.Lease, cloakroom.Linearizable} {
			if failed, took := h.page(node, consistency); !slices.Equal(failed, down) || took > 100*time.Millisecond {
				h.t.Errorf("%s, level %d: the shards %v failed after %v, want %v immediately", node, consistency, failed, took, down)
			}
		}
	}
}

// withoutMajority returns the shards that have at most one holder beside the lost nodes.
func (h fiveHosts) withoutMajority(lost []string) (shards []cloakroom.ShardID) {
	for shard := range cloakroom.ShardID(fiveHostsShards) {
		if len(except(h.holders(shard), lost...)) < 2 {
			shards = append(shards, shard)
		}
	}
	return shards
}

// Of the nodes that are left, one has a replica of shard 0 and two have none.
func TestAPageDoesNotWaitForAShardOfKilledNodes(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newFiveHosts(t)
		lost := h.holders(0)[:2]
		down := h.withoutMajority(lost)
		for _, node := range lost {
			h.kill(node)
		}
		<-time.After((network.DownAfter + 2) * local.TickInterval) // long enough to notice the outage without a read
		h.wantPages(h.names(), down)
	})
}

func TestAPageDoesNotWaitForAShardOfSilentNodes(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAPageDoesNotWaitForAShardOfKilledNodes")
	}
	for name, silent := range map[string]int{"a majority": 2, "all holders": 3} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				h := newFiveHosts(t)
				lost := h.holders(0)[:silent]
				down, rest := h.withoutMajority(lost), except(h.names(), lost...)
				for _, node := range lost {
					h.net.Pause(node)
				}
				// The first read after the outage waits long enough for an election, and gives up once the shard counts as down.
				if _, took := h.page(rest[0], cloakroom.Linearizable); took < 3*time.Second {
					t.Errorf("a page gave up after %v, in which an election can succeed", took)
				}
				<-time.After(3 * local.TickInterval)
				h.wantPages(rest, down)

				h.net.Heal()
				for _, shard := range down {
					h.leaderOf(shard)
				}
				for _, node := range rest {
					if silent == 3 { // it asks no replica's node until it has heard from one
						<-time.After(local.TickInterval)
					}
					if failed, _ := h.page(node, cloakroom.Lease); slices.Contains(failed, 0) {
						t.Errorf("%s does not use the shard that is back", node)
					}
				}
			})
		})
	}
}

// The nodes take turns to fall silent and return. Every page is complete, and after the elections no read calls the silent node.
func TestPagesStayWholeThroughElections(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestAPageDoesNotWaitForAShardOfKilledNodes")
	}
	inBubble(t, func(t *testing.T) {
		h := newFiveHosts(t)
		for _, silent := range h.holders(0) {
			rest := except(h.names(), silent)
			h.net.Pause(silent)
			for i := range 24 {
				if failed, took := h.page(rest[i/2%len(rest)], cloakroom.Consistency(i%2)); len(failed) > 0 {
					t.Fatalf("without %s, the shards %v failed after %v", silent, failed, took)
				}
				<-time.After(local.TickInterval / 4)
			}
			h.wantPages(rest, nil)
			h.net.Resume(silent)
			h.awaitLeases()
			h.await("the node that was cut off has heard the leaders again", func() (bool, string) {
				n := h.node(silent)
				return !slices.ContainsFunc(n.groups.AllShards(), func(s *groups.Shard) bool { return n.local.Ticks()-s.LeaderSeenAt.Load() > 1 }), silent
			})
		}
	})
}

// Two of the four other nodes always suffice to cover the shards that a node lacks.
func TestAPageAsksTwoNodesAtMost(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		h := newFiveHosts(t)
		for _, node := range h.names() {
			calls := func() uint64 { return h.node(node).net.Calls(wire.Read) }
			before := calls()
			if failed, _ := h.page(node, cloakroom.Lease); len(failed) > 0 || calls()-before > 2 {
				t.Errorf("%s made %d calls, and the shards %v failed", node, calls()-before, failed)
			}
		}
	})
}

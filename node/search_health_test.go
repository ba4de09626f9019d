package node_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/node"
)

const awaitIndexAdvice = "wait until it is done before you stop a node"

func (h *testNode) caughtUp() error { return h.node.Operators().CaughtUp(h.t.Context()) }

func (h *testNode) reasonsNotToStop(name string) string {
	h.t.Helper()
	_, reasons, err := h.node.Operators().SafeToStop(h.t.Context(), name)
	if err != nil {
		h.t.Fatal(err)
	}
	return strings.Join(reasons, "; ")
}

func TestARollingRestartWaitsForTheIndex(t *testing.T) {
	if testing.Short() {
		t.Skip("long: starts three nodes")
	}
	bubble(t, func(t *testing.T) {
		nodes := startWithoutIndexes(t, 3, 2)
		done, early, late := nodes[0], nodes[1], nodes[2]
		if err := early.caughtUp(); err != nil {
			t.Errorf("no node has an index, and none is ready for a load balancer: %v", err)
		}
		done.awaitIndex()
		if err := late.caughtUp(); err == nil || !strings.Contains(err.Error(), "search index, with 0 of 2 shards done") {
			t.Errorf("beside a node with an index: got %v", err)
		}
		if got := early.reasonsNotToStop(done.cfg.Name); !strings.Contains(got, "only "+done.cfg.Name+" has a search index") {
			t.Errorf("reasons not to stop the last index: %q", got)
		}
		if got := done.reasonsNotToStop(late.cfg.Name); got != "" {
			t.Errorf("reasons not to stop a node without an index: %q", got)
		}
		early.awaitIndex()
		<-time.After(directory.StopWindow) // the last yes ends
		if got := early.reasonsNotToStop(done.cfg.Name); got != "" {
			t.Errorf("reasons not to stop one of two indexes: %q", got)
		}
		follow(t, done.node, "wait until it is done before you stop a node", late.buildIndex)
		if err := late.caughtUp(); err != nil {
			t.Errorf("with its index: %v", err)
		}

		<-time.After(2 * time.Second) // for the nodes to notice that their first index is done
		done.changeField("email", map[string]any{"compare": "canonical"}).want(t, 200, "")
		building := func(h delayedNode) bool { return h.node.Operators().OwnIndex().Building }
		if slices.ContainsFunc(nodes, building) {
			t.Error("health waits for an index after a change of the schema")
		}
	})
}

func TestHealthWaitsForTheIndexOfAFourthNode(t *testing.T) {
	if testing.Short() {
		t.Skip("long: replicas move to a fourth node")
	}
	bubble(t, func(t *testing.T) {
		nodes := startLoginCluster(t, 3, 4)
		var delays nodeDelays
		joined := openNode(t, with(devConfig(), joining(nodes, "n4", freePort(t)), withShards(4), withUniqueEmail, delays.delay))
		joined.runInBackground().waitReady()
		awaitSlowly(t, "it has its replicas", func() bool {
			return joined.searchStatus().Search[0].Shards > 0 && !advises(t, nodes[0].node, "`cloakroom shards list` shows them")
		})
		joined.wantLogin(hasEmail("ada@example.org"), nodes[0].deposit(ada))
		follow(t, nodes[0].node, awaitIndexAdvice, delays.buildIndex)
	})
}

func TestAStuckIndexBecomesAWarning(t *testing.T) {
	if testing.Short() {
		t.Skip("long: ten minutes pass")
	}
	bubble(t, func(t *testing.T) {
		var delays nodeDelays
		s := newCluster(t, options{config: func(cfg *node.Config) { *cfg = with(*cfg, withShards(1), withSearch, delays.delay) }})
		<-time.After(9 * time.Minute)
		if !advises(t, s.node, awaitIndexAdvice) {
			t.Error("health does not wait for the index")
		}
		if err := s.caughtUp(); err != nil {
			t.Errorf("the only node is not ready for a load balancer: %v", err)
		}
		<-time.After(time.Minute)
		followStanding(t, s.node, "if the index stays stuck, restart the node", func() {
			if advises(t, s.node, awaitIndexAdvice) {
				t.Error("health still waits for the index")
			}
			s.restart(s.testNode, delays.delay).waitReady()
			delayedNode{s.testNode, &delays}.awaitIndex()
		})
	})
}

func TestAnIndexWithoutMemoryIsOnlyAWarningAfterAStart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		var delays nodeDelays
		h := mustStart(t, withShards(1), withSearch, delays.delay, func(cfg *node.Config) { cfg.Memory.Limit = 8 << 20 })
		h.deposit(ada)
		ballast := h.node.Arena().NewSlab("test")
		defer ballast.Close()
		for h.node.HasFreeMemory() {
			must[[]byte](t)(ballast.AllocPages(64 << 10))
		}
		delays.buildIndex()
		await(t, "the index lacks memory", func() bool { return h.searchStatus().Search[0].State == "no-memory" })
		if advises(t, h.node, awaitIndexAdvice) || !advises(t, h.node, "turn `search` off for a field") {
			t.Error("health waits for the index, or does not warn of it")
		}
	})
}

func TestAnIndexIsNotReadyWhileItsReplicaLoads(t *testing.T) {
	if testing.Short() {
		t.Skip("long: restarts one of three nodes on disk")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, disk: "continuous"})
		s.changeField("email", map[string]any{"unique": true}).want(t, 200, "")
		var loading applyPause
		loading.begin()
		defer loading.end()
		h := s.restart(s.nodes["n3"], func(cfg *node.Config) {
			cfg.ChangeCluster(func(c *cluster.Config) {
				newMachine := c.Machine
				c.Machine = func(shard cloakroom.ShardID) (cluster.Machine, error) {
					loading.wait()
					return newMachine(shard)
				}
			})
		})
		h.waitReady()
		if got := h.searchStatus().Search[0]; got.State != "building" || got.Shards != 1 {
			t.Errorf("got %+v, want one shard that is not indexed", got)
		}
		loading.end()
		await(t, "the index is built", func() bool { return h.searchStatus().Search[0].State == "ready" })
	})
}

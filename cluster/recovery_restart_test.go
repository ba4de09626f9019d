package cluster

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cloakroom/cluster/directory"
)

// A node that was removed as dead may only be cut off. It can serve its old shards until the lease of its view expires.
func TestAShardStartsOverOnlyAfterARemovedNodesViewLeaseExpires(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		var ahead atomic.Int64
		h := newTestCluster(t, 3, 1, func(_ string, cfg *nodeConfig) {
			was := cfg.Uptime
			cfg.Uptime = func() time.Duration { return was() + time.Duration(ahead.Load()) }
		})
		n1, g := h.node("n1"), directory.ShardGroup(0)
		before, _ := n1.Directory().Group(g)
		h.kill("n3")
		if err := n1.Remove(t.Context(), "n3", true); err != nil {
			t.Fatal(err)
		}
		view := *n1.Directory() // as if n3 had had the only replica
		view.Shards = []directory.ShardInfo{{GroupInfo: directory.GroupInfo{Generation: 1}}}
		for _, r := range before.Replicas {
			if r.Node == "n3" {
				view.Shards[0].Replicas = append(view.Shards[0].Replicas, r)
			}
		}
		served := func() bool {
			leader := h.node(h.directoryLeader())
			m, term := leader.groups.Dir.Lead()
			return m == nil || leader.bootstrap.Recoverer.MayServe(m, term, &view, g)
		}
		if len(view.Shards[0].Replicas) != 1 || !served() {
			t.Error("it begins anew beside a node that may still serve it")
		}
		view.Nodes = slices.Clone(view.Nodes)
		for i := range view.Nodes {
			if view.Nodes[i].Name == "n3" {
				view.Nodes[i].State, view.Nodes[i].Incarnation = directory.Pending, ""
			}
		}
		if !served() {
			t.Error("it begins anew as soon as another machine asks for the name of the one that may serve it")
		}
		ahead.Add(int64(n1.local.ViewLength()))
		h.await("n3 can serve it no more", func() (bool, string) { return !served(), "it may" })
	})
}

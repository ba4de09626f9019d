package node_test

import (
	"context"
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"cloakroom/client"
	"cloakroom/cluster/peer"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/ui/health"
	"cloakroom/node"
)

func withLimit(bytes int64) func(*node.Config) {
	return func(cfg *node.Config) { cfg.Memory.Limit = bytes }
}

func (h *testNode) clusterHealth() (c health.Cluster) {
	h.t.Helper()
	if err := json.Unmarshal(must[[]byte](h.t)(h.node.Operators().FullStatus(h.t.Context())), &c); err != nil {
		h.t.Fatal(err)
	}
	return c
}

// depositLarge deposits people of about 1 kB each, until they take that many bytes on the first node.
func (h *testNode) depositLarge(bytes int64) (ids []string) {
	h.t.Helper()
	batch := slices.Repeat([]string{`{"fields":{"address":{"street":"` + strings.Repeat("x", 900) + `"}}}`}, 200)
	for {
		if n := must[[]sysapi.Node](h.t)(h.node.Operators().Nodes(h.t.Context()))[0]; n.MemoryRoom-n.MemoryFree >= bytes {
			return ids
		}
		ids = append(ids, h.depositAll(batch)...)
	}
}

func TestHealthReportsANodeWithTooLittleMemoryAndDoesNotCountItsReplica(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 2, disk: "continuous"})
		small := s.join("n3", withLimit(3<<20))
		small.waitReady()
		s.waitSettled()
		small.close()
		awaitSlowly(t, "n3 is silent", func() bool { return s.node.Health().Groups[1].Tolerates == 0 })
		if advises(t, s.node, "memory.limit") {
			t.Error("health advises memory for a node that still fits")
		}
		s.depositLarge(2 << 20)
		follow(t, s.node, "before you start it, raise its memory.limit", func() {
			small = s.restart(small, withLimit(s.clusterHealth().Checkup.Nodes[2].NeedsLimit))
			small.waitReady()
		})
		awaitSlowly(t, "the cluster is well", func() bool { return s.problems() == "[]" && s.clusterHealth().Shards[0].Tolerates == 1 })
		s.deposit(ada)

		s.restart(small, withLimit(1<<20))
		awaitSlowly(t, "the replica has failed", func() bool { return advises(t, s.node, "raise memory.limit on that node") })
		if c := s.clusterHealth(); c.Shards[0].Tolerates != 0 || !c.Shards[0].Majority || c.Directory.Tolerates != 1 {
			t.Errorf("with two working replicas: %+v", c.GroupsStatus)
		}
		if !strings.Contains(s.call("GET", "/metrics", "").body, `cloakroom_shard_tolerates{shard="0"} 0`) {
			t.Error("the metric counts the failed replica")
		}
	})
}

func TestAdviceOnAZoneWithoutRoom(t *testing.T) {
	bubble(t, func(t *testing.T) {
		in := func(zone string) func(*node.Config) { return func(cfg *node.Config) { cfg.Network.Zone = zone } }
		s := newCluster(t, options{nodes: 2, disk: "continuous", config: in("a")})
		s.join("n3", in("b")).waitReady()
		s.waitSettled()
		s.depositLarge(600 << 10)
		if advises(t, s.node, "zone") {
			t.Error("health warns although there are only two zones")
		}
		small := s.join("n4", in("c"), withLimit(1<<20))
		small.waitReady()
		follow(t, s.node, "start or join a node there", func() {
			if !advises(t, s.node, "make room in zone c:") {
				t.Error("health does not name the zone that needs room")
			}
			s.restart(small, withLimit(64<<20)).waitReady()
			awaitSlowly(t, "the shard has moved", func() bool { return s.node.DirectoryView().Holds("n4") > 0 && s.problems() == "[]" })
		})
		follow(t, s.node, "and then end that drain with --cancel", func() {
			s.must(s.node.Operators().Drain(t.Context(), "operator", "n2", false, false))
			awaitSlowly(t, "n2 is drained", func() bool { return s.node.DirectoryView().Holds("n2") == 0 })
			s.must(s.node.Operators().Drain(t.Context(), "operator", "n2", false, true))
		})
	})
}

func TestAdviceOnMemoryThatIsFourFifthsFull(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous", config: withLimit(6 << 20)})
		s.depositLarge(4<<20*4/5 + 1)
		followStanding(t, s.node, "raise its memory.limit and restart it, or erase subjects", func() {
			if c := s.clusterHealth(); c.Nodes[0].MemoryLow || !c.Judge().Well {
				t.Errorf("got %+v, want only a warning", c.Judge())
			}
			s.reconfigure("n1", withLimit(8<<20))
			s.powerCut("n1")
			if advises(t, s.node, "memory.limit") {
				t.Error("the warning stays")
			}
		})
	})
}

// wantNoRoomForIndex previews a partial search on the first field, at a full node without an index.
func (h *testNode) wantNoRoomForIndex() {
	h.t.Helper()
	var schema struct {
		Epoch  int              `json:"epoch"`
		Fields []map[string]any `json:"fields"`
	}
	h.call("GET", "/v1/schema", "").want(h.t, 200, "").decode(h.t, &schema)
	schema.Fields[0]["search"] = "partial"
	var got client.SchemaPreview
	h.call("POST", "/v1/schema/preview", quoted(schema)).want(h.t, 200, "").decode(h.t, &got)
	if want := 59 * int64(h.clusterHealth().Subjects); got.Index.Bytes != want || len(got.Index.NoRoom) != 1 {
		h.t.Errorf("got %+v, want %d bytes and no room", got.Index, want)
	}
}

// slowCarrier opens connections whose other end does not answer while slow is set.
type slowCarrier struct {
	peer.Carrier
	slow atomic.Bool
}

func (c *slowCarrier) Dial(ctx context.Context, addr string) (net.Conn, error) {
	if c.slow.Load() {
		conn, _ := net.Pipe()
		return conn, nil
	}
	return c.Carrier.Dial(ctx, addr)
}

func TestHealthBlamesLoadAndNotAFirewallForASlowNode(t *testing.T) {
	bubble(t, func(t *testing.T) {
		carrier := &slowCarrier{Carrier: network(t)}
		networks.Store(t, carrier)
		s := newCluster(t, options{nodes: 2, shards: 1})
		carrier.slow.Store(true)
		follow(t, s.node, "reduce the load of their machines", func() {
			if said := s.problems(); strings.Contains(said, "firewall") {
				t.Error(said)
			}
			carrier.slow.Store(false)
		})
	})
}

func TestHealthAndTheLogNameTheFileOfADamagedSnapshot(t *testing.T) {
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{disk: "continuous"})
		s.deposit(ada)
		const name = "0000000000000001-0000000000000fff-00000fff.snap"
		backup := t.TempDir()
		s.kill("n1")
		s.must(os.CopyFS(backup, os.DirFS(s.cfg.Folder)))
		folder := must[[]string](t)(filepath.Glob(filepath.Join(s.cfg.Folder, "shards", "*")))[0]
		s.must(os.WriteFile(filepath.Join(folder, name), []byte("damaged"), 0o600))
		s.unseal(s.start("n1"))
		s.waitLog("has lost its majority, and answers nothing")
		if c := s.clusterHealth(); !strings.Contains(quoted(c.Judge().Problems), name) || !strings.Contains(s.logs.String(), name) {
			t.Errorf("the log or the finding lacks the file: %v", c.Judge().Problems)
		}
		followRecovery := func(advice string) {
			if !strings.Contains(quoted(s.clusterHealth().Nodes), advice) {
				t.Errorf("the node does not advise %q", advice)
			}
			s.recover(backup)
			awaitSlowly(t, "the warning ends", func() bool { return !strings.Contains(quoted(s.clusterHealth().Nodes), advice) })
		}
		followRecovery("check that disk; if no other node has the shard")
	})
}

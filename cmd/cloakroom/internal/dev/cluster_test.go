package dev

import (
	"os"
	"slices"
	"strings"
	"testing"

	"cloakroom/node"
	"cloakroom/securemem"
)

// Nodes notice a crash seconds late, so their view must not decide which node may be killed.
func TestQuorumCountsOnlyRunningIncarnations(t *testing.T) {
	n1, n2, n3 := node.Voter{Node: "n1", Life: "a"}, node.Voter{Node: "n2", Life: "b"}, node.Voter{Node: "n3", Life: "c"}
	again := node.Voter{Node: "n2", Life: "d"} // n2 restarted without its state
	groups := []node.GroupHealth{
		{Name: "directory", Quorum: 2, Voters: []node.Voter{n1, n2, n3}},
		{Name: "shard 0", Quorum: 1, Voters: []node.Voter{n1}},
		{Name: "shard 1", Quorum: 2, Voters: []node.Voter{n1, again, n3}},
	}
	all := []string{"directory", "shard 0", "shard 1"}
	for _, test := range []struct {
		name    string
		living  []node.Voter
		without node.Voter
		want    []string
	}{
		{"all live", []node.Voter{n1, n2, n3}, node.Voter{}, []string(nil)},
		{"n2 lives anew, nobody else is touched", []node.Voter{n1, again, n3}, node.Voter{}, nil},
		{"n2 lives anew, its old voter counts for nothing", []node.Voter{n1, again, n3}, n3, []string{"directory"}},
		{"n2 is dead", []node.Voter{n1, n3}, n3, []string{"directory", "shard 1"}},
		{"n2 is dead, n1 the only one of a shard", []node.Voter{n1, n3}, n1, all},
		{"two are dead", []node.Voter{n3}, node.Voter{}, all},
	} {
		living := map[node.Voter]bool{}
		for _, v := range test.living {
			living[v] = true
		}
		got := groupsWithoutQuorum(groups, living, test.without)
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}

// Right after two kills, which no node can have noticed yet, the cluster knows which groups are lost.
func TestASecondKillThatLosesTheMajorityIsRefusedUnlessForced(t *testing.T) {
	c := startCluster(t, 3)
	if err := c.kill(2, false); err != nil {
		t.Fatal(err)
	}
	if err := c.kill(3, false); err == nil {
		t.Error("a kill that costs the majority passed")
	}
	if lost := c.atRisk(nil); len(lost) > 0 {
		t.Errorf("lost already: %v", lost)
	}
	if err := c.kill(3, true); err != nil {
		t.Fatal(err)
	}
	if lost, want := c.atRisk(nil), len(c.slots[0].node.Health().Groups); len(lost) != want {
		t.Errorf("%d groups are lost, want %d", len(lost), want)
	}
}

// startCluster starts a cluster in this process.
func startCluster(t *testing.T, n int) *cluster {
	t.Helper()
	c, err := newCluster(n, "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c.hooks = &hooks{}
	c.config = func() node.Config {
		cfg := node.DevConfig([]byte("token"))
		cfg.KeepDumpable, cfg.Shards, cfg.Memory.Limit, cfg.Memory.Lock = true, 4, 64<<20, securemem.LockOff
		return cfg
	}
	t.Cleanup(func() {
		if err := c.close(); err != nil {
			t.Error(err)
		}
	})
	if err := c.start(t.Context()); err != nil {
		t.Fatal(err)
	}
	return c
}

// A kill that is refused says what would make it safe.
func TestARefusedKillGivesAdvice(t *testing.T) {
	for _, test := range []struct {
		states []slotState
		want   string
	}{
		{[]slotState{dying}, "one node tolerates no loss"},
		{[]slotState{dying, alive}, "two nodes tolerate no loss"},
		{[]slotState{dying, alive, dead}, "node 3 is dead: restart it first"},
		{[]slotState{dying, starting, alive}, "catching up: wait"},
		{[]slotState{dying, alive, alive}, "catching up: wait"},
	} {
		c := &cluster{}
		for _, state := range test.states {
			c.slots = append(c.slots, &nodeSlot{state: state})
		}
		if got := c.killAdvice(c.slots[0]); !strings.Contains(got, test.want) {
			t.Errorf("%v: %q, want %q", test.states, got, test.want)
		}
	}
}

func TestDevNodesTakeConsecutivePorts(t *testing.T) {
	for first, want := range map[string]string{"[::1]:8700": "[::1]:8700 [::1]:8701", "localhost:0": "localhost:0 localhost:0"} {
		if got, err := consecutive(first, 2); err != nil || strings.Join(got, " ") != want {
			t.Errorf("got %q, %v; want %s", got, err, want)
		}
	}
}

func TestDevPrintsAnAddressThatClientsAccept(t *testing.T) {
	for _, addr := range []string{"0.0.0.0:8200", "[::]:8200", "127.0.0.1:8200"} {
		if got, want := baseURL(addr, false), "http://127.0.0.1:8200"; got != want {
			t.Errorf("%s: got %s, want %s", addr, got, want)
		}
	}
}

func TestNoSocketIsMadeInAFolderThatOthersCanReach(t *testing.T) {
	folder := t.TempDir()
	if err := os.Chmod(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := makePrivateFolder(folder); err == nil {
		t.Error("a folder that others can reach is used")
	}
}

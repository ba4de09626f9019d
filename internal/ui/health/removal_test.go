package health

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// fiveNodes returns a healthy cluster whose shard is on n1, n4 and n5.
func fiveNodes() *Cluster {
	c := new(Cluster)
	fiveVoters(c, 5)
	c.Shards[0].Members[1].Node, c.Shards[0].Members[2].Node = "n4", "n5"
	return c
}

// eachReplicaOn calls change for each replica of the nodes, and then counts the majorities as a node does.
func (c *Cluster) eachReplicaOn(nodes []string, change func(*sysapi.MemberStatus)) {
	for _, g := range c.groups() {
		working := 0
		for i := range g.Members {
			m := &g.Members[i]
			if slices.Contains(nodes, m.Node) {
				change(m)
			}
			if m.Alive && m.State == "voter" {
				working++
			}
		}
		g.Majority = working > len(g.Members)/2
		if !g.Majority {
			g.Leader = ""
		}
	}
}

func (c *Cluster) cutPower(nodes ...string) {
	for i := range c.Nodes {
		c.Nodes[i].Alive = c.Nodes[i].Alive && !slices.Contains(nodes, c.Nodes[i].Name)
	}
	c.eachReplicaOn(nodes, func(m *sysapi.MemberStatus) { m.Alive = false })
}

func (c *Cluster) removeDead(nodes ...string) {
	c.Nodes = slices.DeleteFunc(c.Nodes, func(n sysapi.NodeStatus) bool { return slices.Contains(nodes, n.Name) })
	c.Directory.Members = slices.DeleteFunc(c.Directory.Members, func(m sysapi.MemberStatus) bool { return slices.Contains(nodes, m.Node) })
	c.Checkup.DirectoryVoters = len(c.Directory.Members)
	c.eachReplicaOn(nodes, func(m *sysapi.MemberStatus) { m.State, m.Alive = "leaving", false })
	c.Unwiped = append(c.Unwiped, nodes...)
	if len(c.Unwiped) > 1 {
		c.Losses = []sysapi.Loss{{Stopped: true}}
	}
}

func TestBringingNodesBackIsAdvisedBeforeStepsThatLoseData(t *testing.T) {
	for _, tt := range []struct {
		what         string
		change       func(*Cluster)
		first, never string
	}{
		{"one node is down", func(c *Cluster) { c.cutPower("n4") }, "start it; if it is gone for good", "recover"},
		{"a shard needs one of two", func(c *Cluster) { c.cutPower("n4", "n5") }, "n4 does not answer n1, and a shard needs it", "--dead"},
		{"the needed nodes come before another", func(c *Cluster) {
			c.cutPower("n4", "n5")
			c.Checkup.Nodes[1].Behind = 1
		}, "n4 does not answer", "--dead"},
		{"one is removed, and the other down", func(c *Cluster) { c.cutPower("n5"); c.removeDead("n4") }, "n5 does not answer", "--dead"},
		{"both are removed", func(c *Cluster) { c.removeDead("n4", "n5") }, "is lost without n4 and n5: join n4 and n5 again", "for good"},
		{"another node refuses requests before the shard is stopped", func(c *Cluster) {
			c.removeDead("n4", "n5")
			c.Losses = nil
			c.Checkup.Nodes[1].Refusal = "unavailable"
		}, "no majority of shard 0: join n4 and n5 again", "for good"},
		{"their logs were in memory", func(c *Cluster) { c.Recovery = "none"; c.removeDead("n4", "n5") }, "is lost for good: run `cloakroom recover`", "again"},
		{"the directory was recovered without them", func(c *Cluster) {
			c.removeDead("n4", "n5")
			c.Shards[0].Members[1].Lost, c.Shards[0].Members[2].Lost = true, true
		}, "is lost for good: run `cloakroom recover`", "again"},
		{"one has just joined again", func(c *Cluster) {
			n4 := c.Nodes[3]
			c.removeDead("n4", "n5")
			c.Nodes, c.Shards[0].Members[1].Alive = append(c.Nodes, n4), true
		}, "wait a minute; otherwise join n5 again", "n4 again"},
	} {
		c := fiveNodes()
		tt.change(c)
		r := c.Judge()
		if len(r.Problems) == 0 || !strings.Contains(r.Problems[0].String(), tt.first) || strings.Contains(fmt.Sprint(r), tt.never) {
			t.Errorf("%s: want %q first, and never %q, in %v", tt.what, tt.first, tt.never, r)
		}
	}
}

func TestNoDiskIsWipedWhileItsReplicasAreRebuilt(t *testing.T) {
	c := fiveNodes()
	c.removeDead("n4")
	shard := &c.Shards[0].GroupStatus
	for _, step := range []func(){
		func() {},
		func() { shard.Members = slices.Delete(shard.Members, 1, 2) },
		func() {
			shard.Members = append(shard.Members, sysapi.MemberStatus{Node: "n2", State: "preparing", Alive: true})
		},
	} {
		step()
		if said := fmt.Sprint(c.Judge()); strings.Contains(said, "wipe it") || !strings.Contains(said, "not rebuilt yet") {
			t.Errorf("with %v: %s", shard.Members, said)
		}
	}
	shard.Members[2].State = "voter"
	if said := fmt.Sprint(c.Judge()); !strings.Contains(said, "wipe it") {
		t.Errorf("rebuilt: %s", said)
	}
}

func TestARemovalNamesTheShardsThatItStops(t *testing.T) {
	for _, tt := range []struct {
		change      func(*Cluster)
		want, never string
	}{
		{func(c *Cluster) { c.cutPower("n4") }, "", "shard"},
		{func(c *Cluster) { c.cutPower("n4", "n5") }, "shard 0 has no majority, and answers nothing. Start n5 if you can. To undo the removal, join n4 again", "?"},
		{func(c *Cluster) { c.cutPower("n4"); c.removeDead("n5") }, "join n4 and n5 again", "Start"},
		{func(c *Cluster) { c.Recovery = "none"; c.cutPower("n4", "n5") }, "Start n5", "again"},
	} {
		c := fiveNodes()
		tt.change(c)
		if got := c.StoppedByRemoval("n4"); !strings.Contains(got, tt.want) || strings.Contains(got, tt.never) {
			t.Errorf("got %q, want %q and never %q", got, tt.want, tt.never)
		}
	}
}

func TestSafeToStopDoesNotCountOnADrainedNodeToReplaceADeadOne(t *testing.T) {
	c := healthyCluster(4, 3)
	c.Checkup.Nodes[1].Missed, c.List[3].Drain = true, &sysapi.Drain{}
	if got := c.Obstacle("n1"); !strings.Contains(got, "needs n2") {
		t.Errorf("safe-to-stop would wait in vain: %q", got)
	}
}

func TestLeadersObstacleExplainsWhyLeadershipHasNotMoved(t *testing.T) {
	for _, tt := range []struct {
		change func(*Cluster)
		want   string
		passes bool
	}{
		{func(c *Cluster) {
			c.Nodes[1].Warnings = []sysapi.Warning{{Kind: healthcode.DiskSlow.String(), Text: "n2 is slow"}}
		}, "n2 is slow", false},
		{func(c *Cluster) { c.Checkup.Nodes[1].ClosedTo = []string{"n3"} }, "cannot connect to its cluster port", false},
		{func(c *Cluster) { c.Checkup.Nodes[1].Behind = 1 }, "have not caught up", true},
		{func(c *Cluster) { c.Checkup.Nodes[3].ClosedTo = []string{"n3"} }, "have not taken them", true}, // n4 has no vote
	} {
		c := healthyCluster(4, 3)
		tt.change(c)
		if got, passes := c.LeadersObstacle("n1"); !strings.Contains(got, tt.want) || passes != tt.passes {
			t.Errorf("got %q and %v, want %q and %v", got, passes, tt.want, tt.passes)
		}
	}
}

func TestAnUnacceptedLossNamesTheNodesThatStillHaveOldLogs(t *testing.T) {
	c := fiveNodes()
	c.Losses, c.Unwiped = []sysapi.Loss{{}}, []string{"n9"}
	c.Nodes[1].Warnings = []sysapi.Warning{{Kind: healthcode.SetAside.String()}}
	if got := c.Judge().Problems[0].Text; !strings.Contains(got, "old logs of n2 and n9") {
		t.Errorf("got %q", got)
	}
}

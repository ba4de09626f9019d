package health

import (
	"strings"
	"testing"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

func TestAStopWarnsOnlyIfAMajorityThenNeedsASlowNode(t *testing.T) {
	c := new(Cluster)
	fiveVoters(c, 5) // the shard is on n1 to n3
	c.Nodes[2].Warnings = []sysapi.Warning{{Kind: healthcode.DiskSlow.String(), Text: "slow", Action: "replace it"}}
	check(t, "a slow disk", c.Judge(), "/disk-slow")
	for name, want := range map[string]string{
		"n1": "without n1, a majority needs n3, and writes wait for it: slow",
		"n3": "",
		"n4": "",
	} {
		if got := strings.Join(c.SlowWithout(name), "\n"); got != want {
			t.Errorf("without %s: got %q, want %q", name, got, want)
		}
	}
}

// The shard is on n1 to n3, and n4 is the node of each kind.
func TestWarningsAgreeOnWhichNodesCount(t *testing.T) {
	for _, tt := range []struct {
		kind, want string
		change     func(*Cluster)
	}{
		{"up", "/", func(*Cluster) {}},
		{"dead", "node-down nodes-missing/", func(c *Cluster) { c.cutPower("n4") }},
		{"drained", "nodes-missing/draining", func(c *Cluster) { c.List[3].Drain = &sysapi.Drain{Done: true} }},
		{"without leaders", "/draining", func(c *Cluster) { c.List[3].Drain = &sysapi.Drain{LeadersOnly: true} }},
		{"slow", "/disk-slow", func(c *Cluster) {
			c.Nodes[3].Warnings = []sysapi.Warning{{Kind: healthcode.DiskSlow.String(), Text: "slow", Action: "replace it"}}
		}},
		{"joining", "node-waits nodes-missing/", func(c *Cluster) { c.List[3].State, c.List[3].Waits = "pending", true }},
		{"older", "/mixed-versions", func(c *Cluster) { c.Nodes[3].Version = "v0" }},
	} {
		c := healthyCluster(4, 3)
		c.MinNodes = 4
		tt.change(c)
		check(t, tt.kind, c.Judge(), tt.want)
		if slow, removal := c.SlowWithout("n1"), c.StoppedByRemoval("n4"); slow != nil || removal != "" || c.Stuck("n1") {
			t.Errorf("%s: n4 has no vote, and yet: %v %s", tt.kind, slow, removal)
		}
		hasPlace := !strings.Contains(tt.want, "nodes-missing")
		if got := c.RemovalObstacle("n1", false); (got == "") != hasPlace {
			t.Errorf("%s: a drain of n1 gets %q", tt.kind, got)
		}
	}
}

package health

import (
	"strings"
	"testing"

	"cloakroom/internal/sysapi"
)

func TestAStopWarnsOnlyIfAMajorityThenNeedsASlowNode(t *testing.T) {
	c := new(Cluster)
	fiveVoters(c, 5) // the shard is on n1 to n3
	c.Nodes[2].Warnings = []sysapi.Warning{{Kind: sysapi.WarnDiskSlow, Text: "slow", Action: "replace it"}}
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

package health

import (
	"strings"
	"testing"
)

// The advice was to start the node, which cannot work.
func TestANodeWhoseProgramIsTooOldIsToldToUpgrade(t *testing.T) {
	for replicas, offersRemoval := range []bool{true, false} {
		c := healthyCluster(4, 3)
		c.Level = 7
		c.Nodes[3].Alive = false
		c.List[3].Replicas = replicas
		c.Checkup.Nodes[3].Answers = false
		c.Checkup.Nodes[3].OldProgram = "0.8.0"
		got := c.Judge().Problems[0]
		named := got.Code == "old-program" && strings.Contains(got.Text, "(0.8.0) is too old for the cluster's level 7")
		if !named || strings.Contains(got.Action, "nodes remove n4") != offersRemoval {
			t.Errorf("with %d replicas: got %+v", replicas, got)
		}
	}
}

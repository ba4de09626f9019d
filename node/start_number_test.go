package node_test

import (
	"strings"
	"testing"
)

// Nodes raise their start numbers while they run. After a power cut of all nodes, their logs must
// still be accepted, and no subject is lost.
func TestAllNodesRestartAfterRaisingStartNumbers(t *testing.T) {
	if testing.Short() {
		t.Skip("long: a further case of TestUnsealingOneNodeUnsealsAllAfterAFullClusterStop")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 3, shards: 2, disk: "continuous"})
		await(t, "all have counted on", func() bool {
			for _, info := range s.nodes["n1"].node.DirectoryView().Nodes {
				if info.Boot == info.Started() {
					return false
				}
			}
			return true
		})
		s.kill("n1", "n2", "n3")
		for _, name := range []string{"n1", "n2", "n3"} {
			s.start(name)
		}
		s.unseal(s.nodes["n1"])
		s.waitAllReady()
		s.waitSettled()
		for name, i := range s.nodes {
			for line := range strings.Lines(i.logs.String()) {
				if strings.Contains(line, "old copy") || strings.Contains(line, "set aside") || strings.Contains(line, "shard-refound") {
					t.Errorf("%s: %s", name, line)
				}
			}
			for _, shard := range i.node.DirectoryView().Shards {
				if shard.Generation != 1 {
					t.Errorf("%s: shard %d began anew", name, shard.ID)
				}
			}
		}
	})
}

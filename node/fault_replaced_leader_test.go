package node_test

import (
	"testing"
	"time"
)

// While n4 is down, n3 is replaced by a node with the same name and another TLS key, which then leads the directory.
// Only that leader can send n4 the entry that registers the new key.
func TestAReturningNodeAcceptsALeaderThatWasReplacedMeanwhile(t *testing.T) {
	if testing.Short() {
		t.Skip("long: replaces one of four nodes")
	}
	bubble(t, func(t *testing.T) {
		s := newCluster(t, options{nodes: 4, disk: "continuous"})
		address := s.configs["n3"].Network.Listen
		s.kill("n3", "n4")

		n3 := s.join("n3", listening(address))
		n3.waitReady()
		for _, name := range []string{"n1", "n2"} {
			retryCommand(t, func() error { return s.node.Operators().Drain(t.Context(), "operator", name, true, false) })
		}
		await(t, "n3 leads the directory", n3.node.LeadsDirectory)

		began := time.Now()
		s.start("n4").waitReady()
		if took := time.Since(began); took > 8*time.Second {
			t.Errorf("n4 took %v, so it has waited for another leader", took)
		}
	})
}

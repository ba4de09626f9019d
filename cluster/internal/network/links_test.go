package network

import (
	"crypto/rand"
	"fmt"
	"testing"
	"time"

	"cloakroom/cluster/internal/local"
)

// With 24 nodes on two cores, the stop of one made all test all their links every second, and they never recovered.
func TestANodeTestsOnlyAFewLinksASecondAndEachInTurn(t *testing.T) {
	for name, c := range map[string]struct {
		all   bool
		ticks int
		tests int // of each link
	}{
		"all is well":       {ticks: 2*LinkTestTicks - 1, tests: 1},
		"a test has failed": {all: true, ticks: 12, tests: 2},
	} {
		lo, err := local.New(local.Config{Node: "n1", Rand: rand.Reader, Uptime: func() time.Duration { return 0 }})
		if err != nil {
			t.Fatal(err)
		}
		tr := &Tracker{local: lo, nodes: map[string]*peerState{}}
		for i := range 24 {
			tr.nodes[fmt.Sprint("n", i+2)] = &peerState{}
		}
		tested := map[string]int{}
		for range c.ticks {
			lo.Tick()
			for _, v := range tr.nodes {
				v.lastHeard = lo.Ticks()
			}
			due := tr.takeLinksToTest(c.all)
			if len(due) > maxLinkTests {
				t.Errorf("%s: %d tests at once", name, len(due))
			}
			for _, node := range due {
				tested[node]++
			}
		}
		for node := range tr.nodes {
			if tested[node] != c.tests {
				t.Errorf("%s: the link with %s was tested %d times, want %d", name, node, tested[node], c.tests)
			}
		}
	}
}

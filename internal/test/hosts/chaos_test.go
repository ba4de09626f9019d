//go:build linux

package hosts

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"cloakroom/internal/test/history"
)

// fault is a failure of one node at a time. end undoes it.
type fault struct {
	name  string
	begin func(network *Network, n *Node, others []string)
	end   func(network *Network, n *Node, others []string)
}

func faults() []fault {
	nothing := func(*Network, *Node, []string) {}
	every := func(do func(network *Network, n, other string)) func(*Network, *Node, []string) {
		return func(network *Network, n *Node, others []string) {
			for _, other := range others {
				do(network, n.Name, other)
			}
		}
	}
	return []fault{
		{"kill", func(_ *Network, n *Node, _ []string) { n.Process().Kill() }, func(_ *Network, n *Node, _ []string) { n.Run("") }},
		{"stop", func(_ *Network, n *Node, _ []string) { n.Process().Stop(time.Minute) }, func(_ *Network, n *Node, _ []string) { n.Run("") }}, // ignore the error: it is restarted anyway
		{"pause", func(_ *Network, n *Node, _ []string) { n.Process().Pause() }, func(_ *Network, n *Node, _ []string) { n.Process().Resume() }},
		{"cut", every((*Network).Cut), every((*Network).Heal)},
		{"cut out", every((*Network).CutOneWay), every((*Network).HealOneWay)},
		{"cut in", every(func(l *Network, n, other string) { l.CutOneWay(other, n) }), every(func(l *Network, n, other string) { l.HealOneWay(other, n) })},
		{"calm", nothing, nothing},
	}
}

// chaos is a cluster that faults are injected into, and the results so far.
type chaos struct {
	t       *testing.T
	network *Network
	fleet   *Fleet
	token   string
	rng     *rand.Rand

	histories, operations int
	counts                map[string]int // by fault
}

// The numbers of clients and subjects during each fault.
const chaosClients, chaosSubjects = 16, 16

// injectFault applies a fault to one node for a while, and checks the clients' responses before,
// during and after it.
func (c *chaos) injectFault() {
	hit, at, seed := faults()[c.rng.IntN(len(faults()))], c.rng.IntN(3), c.rng.Uint64()
	names := []string{"n1", "n2", "n3"}
	victim, others := c.fleet.Node(names[at]), slices.Delete(slices.Clone(names), at, at+1)
	lasts := time.Duration(200+c.rng.IntN(3000)) * time.Millisecond
	stop, recorded := make(chan struct{}), make(chan *Recording)
	go func() { recorded <- c.fleet.RecordHistory(c.token, seed, chaosClients, chaosSubjects, stop) }() // ends when stop is closed
	<-time.After(200 * time.Millisecond)
	hit.begin(c.network, victim, others)
	<-time.After(lasts)
	hit.end(c.network, victim, others)
	<-time.After(300 * time.Millisecond)
	close(stop)
	recording := <-recorded
	if faults := recording.Check(history.Bounds{Lease: 3 * time.Second}); len(faults) > 0 {
		c.t.Fatalf("after %d histories, %s of %s for %v: %v", c.histories, hit.name, victim.Name, lasts, faults)
	}
	report(c.t, "unexpected responses", recording.Unexpected())
	c.histories, c.operations = c.histories+recording.Histories(), c.operations+len(recording.Operations())
	c.counts[hit.name]++
	c.fleet.AwaitSettled(3, time.Minute)
}

// One node at a time is killed, stopped, paused or cut off in one or both directions, and comes back,
// while clients work. Acknowledged writes survive, erased subjects stay erased, and every subject's
// history has a valid order. CHAOS_TIME sets the duration, and CHAOS_SEED the faults.
func TestChaos(t *testing.T) {
	t.Parallel() // most of the time it waits
	limit, err := time.ParseDuration(os.Getenv("CHAOS_TIME"))
	if err != nil {
		limit = time.Second // one fault
	}
	seed, err := strconv.ParseUint(os.Getenv("CHAOS_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("CHAOS_SEED=%d", seed)
	network := NewNetwork(t)
	f, n1 := startThreeNodes(t, network)
	c := &chaos{t: t, network: network, fleet: f, token: f.Principal(n1, "worker", workerGrant...), rng: rand.New(rand.NewPCG(seed, 1)), counts: map[string]int{}}
	load := f.StartLoad(c.token, 3, 50*time.Millisecond, f.Serving)
	begun := time.Now()
	for time.Since(begun) < limit {
		c.injectFault()
		if limit > time.Minute { // report progress in a long run
			fmt.Printf("%v: %v, %d histories\n", time.Since(begun).Round(time.Second), c.counts, c.histories)
		}
	}
	tally := load.Stop()
	t.Logf("%v: %v, %d histories with %d operations; load: %d requests of %d subjects, %d unanswered or refused, slowest %v",
		time.Since(begun).Round(time.Second), c.counts, c.histories, c.operations, tally.Requests, tally.Subjects, len(tally.Failed), tally.Slowest)
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
}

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

// trouble is a minority's: what happens to one of the nodes at a time. Each
// undoes itself in the end.
type trouble struct {
	name  string
	begin func(land *Land, n *Node, others []string)
	end   func(land *Land, n *Node, others []string)
}

func troubles() []trouble {
	nothing := func(*Land, *Node, []string) {}
	every := func(do func(land *Land, n, other string)) func(*Land, *Node, []string) {
		return func(land *Land, n *Node, others []string) {
			for _, other := range others {
				do(land, n.Name, other)
			}
		}
	}
	return []trouble{
		{"kill", func(_ *Land, n *Node, _ []string) { n.Process().Kill() }, func(_ *Land, n *Node, _ []string) { n.Run("") }},
		{"stop", func(_ *Land, n *Node, _ []string) { n.Process().Stop(time.Minute) }, func(_ *Land, n *Node, _ []string) { n.Run("") }}, //nolint:errcheck // it is run again anyway
		{"pause", func(_ *Land, n *Node, _ []string) { n.Process().Pause() }, func(_ *Land, n *Node, _ []string) { n.Process().Resume() }},
		{"cut", every((*Land).Cut), every((*Land).Heal)},
		{"cut out", every((*Land).CutOneWay), every((*Land).HealOneWay)},
		{"cut in", every(func(l *Land, n, other string) { l.CutOneWay(other, n) }), every(func(l *Land, n, other string) { l.HealOneWay(other, n) })},
		{"calm", nothing, nothing},
	}
}

// chaos is a cluster that gets into trouble, and what came of it.
type chaos struct {
	t     *testing.T
	land  *Land
	fleet *Fleet
	token string
	rng   *rand.Rand

	histories, operations int
	counts                map[string]int // of the troubles
}

// Each trouble sees so many clients at work on so many subjects.
const chaosClients, chaosSubjects = 16, 16

// strike has one node be in trouble for a while, and checks what clients were
// told before, meanwhile and afterwards.
func (c *chaos) strike() {
	hit, at, seed := troubles()[c.rng.IntN(len(troubles()))], c.rng.IntN(3), c.rng.Uint64()
	names := []string{"n1", "n2", "n3"}
	victim, others := c.fleet.Node(names[at]), slices.Delete(slices.Clone(names), at, at+1)
	lasts := time.Duration(200+c.rng.IntN(3000)) * time.Millisecond
	stop, told := make(chan struct{}), make(chan *Tale)
	go func() { told <- c.fleet.Tell(c.token, seed, chaosClients, chaosSubjects, stop) }() // ends when stop is closed
	<-time.After(200 * time.Millisecond)
	hit.begin(c.land, victim, others)
	<-time.After(lasts)
	hit.end(c.land, victim, others)
	<-time.After(300 * time.Millisecond)
	close(stop)
	tale := <-told
	if faults := tale.Check(history.Bounds{Lease: 3 * time.Second}); len(faults) > 0 {
		c.t.Fatalf("after %d histories, %s of %s for %v: %v", c.histories, hit.name, victim.Name, lasts, faults)
	}
	report(c.t, "strange answers", tale.Strange())
	c.histories, c.operations = c.histories+tale.Histories(), c.operations+len(tale.Operations())
	c.counts[hit.name]++
	c.fleet.AwaitSettled(3, time.Minute)
}

// One node at a time is killed, stopped, paused or cut off, both ways or one,
// and comes back, while clients work. What was acknowledged stays, what was
// erased stays away, and the history of every subject has an order that explains
// it. CHAOS_TIME says for how long, CHAOS_SEED with which troubles.
func TestChaos(t *testing.T) {
	t.Parallel() // most of the time it waits
	limit, err := time.ParseDuration(os.Getenv("CHAOS_TIME"))
	if err != nil {
		limit = time.Second // one trouble
	}
	seed, err := strconv.ParseUint(os.Getenv("CHAOS_SEED"), 10, 64)
	if err != nil {
		seed = rand.Uint64()
	}
	t.Logf("CHAOS_SEED=%d", seed)
	land := NewLand(t)
	f, n1 := three(t, land)
	c := &chaos{t: t, land: land, fleet: f, token: f.Principal(n1, "worker", workerGrant...), rng: rand.New(rand.NewPCG(seed, 1)), counts: map[string]int{}}
	load := f.Work(c.token, 3, 50*time.Millisecond, f.Serving)
	begun := time.Now()
	for time.Since(begun) < limit {
		c.strike()
		if limit > time.Minute { // somebody watches
			fmt.Printf("%v: %v, %d histories\n", time.Since(begun).Round(time.Second), c.counts, c.histories)
		}
	}
	tally := load.Stop()
	t.Logf("%v: %v, %d histories with %d operations; load: %d requests of %d subjects, %d unanswered or refused, slowest %v",
		time.Since(begun).Round(time.Second), c.counts, c.histories, c.operations, tally.Asked, tally.Subjects, len(tally.Failed), tally.Slowest)
	report(t, "wrong", append(tally.Wrong, load.Verify()...))
}

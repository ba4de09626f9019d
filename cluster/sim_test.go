package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/securemem"
)

// How many seeds a run takes; SIM_SEEDS and SIM_FROM say otherwise.
const (
	simSeeds      = 160
	simSeedsShort = 2
)

// simBudget returns a function that skips a seed once the time of SIM_BUDGET is used up.
func simBudget(t *testing.T) func(*testing.T) {
	budget, err := time.ParseDuration(cmp.Or(os.Getenv("SIM_BUDGET"), "0"))
	if err != nil {
		t.Fatalf("SIM_BUDGET: %v", err)
	}
	stop := time.Now().Add(budget)
	return func(t *testing.T) {
		if budget > 0 && time.Now().After(stop) {
			t.Skip("the time is used up")
		}
	}
}

// TestSimulation runs the whole cluster in bubbles, one for each seed: nodes
// with real state behind real TLS, faults drawn from the seed, and clients
// whose histories must make sense. See SIMULATION.md.
func TestSimulation(t *testing.T) {
	seeds, from := simNumber(t, "SIM_SEEDS", simSeeds), simNumber(t, "SIM_FROM", 1)
	if os.Getenv("SIM_SEEDS") == "" && (testing.Short() || raceEnabled) {
		seeds = simSeedsShort
	}
	inTime := simBudget(t)
	memory := simMemory(t)
	var ran, suffered atomic.Int64
	t.Cleanup(func() {
		t.Logf("%d seeds from %d on, %d faults", ran.Load(), from, suffered.Load())
		if n := ran.Load(); n >= 20 && suffered.Load() < n {
			t.Errorf("%d seeds suffered %d faults: the schedules do not happen", n, suffered.Load())
		}
	})
	for seed := from; seed < from+seeds; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			inTime(t)
			ran.Add(1)
			suffered.Add(simulate(t, uint64(seed), memory))
		})
	}
}

func simNumber(t *testing.T, name string, otherwise int) int {
	text := os.Getenv(name)
	if text == "" {
		return otherwise
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < 1 {
		t.Fatalf("%s: want a number above zero, got %q", name, text)
	}
	return n
}

// simMemory returns record memory that many concurrent worlds share.
func simMemory(t testing.TB) *securemem.Memory { return limitedMemory(t, 256<<20) }

func limitedMemory(t testing.TB, limit int64) *securemem.Memory {
	t.Helper()
	memory, err := securemem.Open(securemem.Config{Lock: securemem.LockOff, Limit: limit})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { memory.Close() })
	return memory
}

// simulate runs one seed, reports what went wrong, and returns how many faults
// there were.
func simulate(t *testing.T, seed uint64, memory *securemem.Memory) (suffered int64) {
	w, broken := simRun(t, seed, memory, func(*simWorld) {})
	if testing.Verbose() {
		s := w.net.Stats()
		incarnations := 0
		for _, n := range w.nodes {
			incarnations += n.count
		}
		t.Logf("seed %d: %d nodes, %d shards, %v; %d faults of %d, %d lives, %d leaders; %d operations on %d subjects; %d connections, %d KB",
			seed, len(w.nodes), w.shards, w.took.Round(time.Millisecond), w.suffered.Load(), w.suffered.Load()+w.spared.Load(),
			incarnations, len(w.truth.leaders), len(w.history.ops), w.subjects.Load(), s.Connections, s.Bytes>>10)
	}
	if len(broken) > 0 {
		t.Errorf("seed %d: %s\nthe last log lines:\n%s\nreplay: SIM_FROM=%d SIM_SEEDS=1 go test -run TestSimulation -count 20 ./cluster",
			seed, strings.Join(broken, "\n"), w.log, seed)
	}
	return int64(w.suffered.Load())
}

// simRun runs one seed in a bubble and returns what went wrong. change may
// change the world before it begins.
func simRun(t *testing.T, seed uint64, memory *securemem.Memory, change func(w *simWorld)) (*simWorld, []string) {
	return simBubble(t, seed, func(t *testing.T) *simWorld {
		d := rand.New(rand.NewPCG(seed, 2))
		w := newSimWorld(t, seed, 3+d.IntN(5)/4, 1+d.IntN(3), memory)
		w.living, w.clients, w.within = 2+d.IntN(6), simClients, simFaultTime
		w.kinds = simFaultKinds()
		if seed%2 == 0 {
			w.shrink()
		}
		change(w)
		simOrdinary(w)
		return w
	})
}

// shrink shrinks a world so that more seeds can run: one shard, fewer clients, denser faults, and an end as soon as it serves again.
func (w *simWorld) shrink() {
	w.sketched, w.shards, w.clients, w.within = true, 1, simClients/3, simFaultTime/2
}

// simTimeout is the time after which a seed is checked for a hang.
const simTimeout = 4 * time.Minute

// simBubble runs a world in a bubble of its own and returns what went wrong. It ends the process if the bubble hangs.
func simBubble(t *testing.T, seed uint64, run func(t *testing.T) *simWorld) (w *simWorld, broken []string) {
	defer watchForHang(simTimeout, func(stacks bubbleStacks) {
		fmt.Fprintf(os.Stderr, "seed %d hangs. %v\n", seed, stacks)
		os.Exit(3)
	})()
	synctest.Test(t, func(t *testing.T) {
		w = run(t)
		w.took = time.Since(w.truth.begin)
	})
	broken = append(w.truth.all(), w.history.check()...)
	if len(broken) == 0 {
		broken = w.history.explain()
	}
	return w, broken
}

const (
	simFaultTime = 12 * time.Second // faults begin within this time
	simClients   = 12
)

// simOrdinary is the ordinary run: start, faults under load, heal a majority,
// heal the rest, read everything.
func simOrdinary(w *simWorld) {
	d := rand.New(rand.NewPCG(w.seed, 3))
	defer w.end()
	stop := make(chan struct{})
	var working sync.WaitGroup
	defer working.Wait()
	defer close(stop)
	working.Go(func() { w.truth.watch(w, stop) }) // stopped by stop
	clients, stopClients := context.WithCancel(context.Background())
	defer stopClients()
	w.nodes[0].start(true)
	for _, n := range w.nodes[1:] {
		if d.IntN(2) == 0 {
			<-time.After(between(d, 0, 2*time.Second))
		}
		n.start(false)
	}
	if !w.until(time.Minute, w.replicated) {
		w.truth.violated("not replicated a minute after the start: %s", w.standing())
		return
	}
	if w.readReplicas && !w.until(time.Minute, w.readsLocally) {
		w.truth.violated("not every node reads locally a minute after the start: %s", w.standing())
		return
	}
	for i := range w.clients {
		c := w.client(i)
		c.fat = d.IntN(6) == 0
		working.Go(func() { c.run(clients.Done()) }) // stopped by stopClients
	}
	for _, n := range w.nodes {
		working.Go(func() { w.reader(n).run(clients.Done()) }) // stopped by stopClients
	}
	for i := 0; w.owners != nil && i < simRivals; i++ {
		working.Go(func() { w.runRival(i, clients.Done()) }) // stopped by stopClients
	}
	w.injectFaults(drawFaults(d, w.kinds, len(w.nodes), 1+d.IntN(2+d.IntN(9)), w.within))
	w.net.Heal()
	w.tell("healed")
	if w.sketched {
		w.wantService(nobody)
		return
	}
	w.recover(d)
	w.readAll()
	if w.readReplicas {
		stopClients()
		w.wantReadReplicas()
	}
}

// until waits for a condition, at most d.
func (w *simWorld) until(d time.Duration, fine func() bool) bool {
	end := time.Now().Add(d)
	for !fine() {
		if time.Now().After(end) {
			return false
		}
		<-time.After(100 * time.Millisecond)
	}
	return true
}

// replicated reports whether every node is up and every group can lose a node.
func (w *simWorld) replicated() bool {
	for _, n := range w.nodes {
		l := n.alive()
		if l == nil || l.serving.Load() == nil {
			return false
		}
		c := l.serving.Load()
		status := c.Status()
		if !status.Ready {
			return false
		}
		for _, g := range append([]ShardStatus{{GroupStatus: status.Directory}}, status.Shards...) {
			if g.Tolerates < 1 {
				return false
			}
		}
		for g := range c.Directory().Groups() {
			if info, _ := c.Directory().Group(g); !settled(&info, placement.Voters(c.Directory(), g)) {
				return false
			}
		}
	}
	return true
}

// settled reports whether a group has so many voters, and no replica is leaving. A further node keeps a non-voting replica of
// the directory.
func settled(info *directory.GroupInfo, want int) bool {
	voters := 0
	for i := range info.Replicas {
		switch info.Replicas[i].State {
		case directory.Voter:
			voters++
		case directory.Leaving:
			return false
		}
	}
	return voters == want
}

// standing describes the state of each node.
func (w *simWorld) standing() string {
	var text strings.Builder
	for _, n := range w.nodes {
		l := n.alive()
		if l == nil {
			fmt.Fprintf(&text, "\n  %s down", n.name)
			continue
		}
		c := l.cluster.Load()
		if c == nil {
			fmt.Fprintf(&text, "\n  %v joining", l)
			continue
		}
		status := c.Status()
		fmt.Fprintf(&text, "\n  %v ready %v, epoch %d", l, status.Ready, c.Directory().Epoch)
		for i, g := range append([]ShardStatus{{GroupStatus: status.Directory}}, status.Shards...) {
			info, _ := c.Directory().Group(directory.GroupID(i))
			fmt.Fprintf(&text, "\n    %v: %s, leader %q, term %d, applied %d, tolerates %d, parked %q",
				directory.GroupID(i), g.Role, g.Leader, g.Term, g.Applied, g.Tolerates, g.Parked)
			for r := range info.All() {
				fmt.Fprintf(&text, ", %.6s %s %.6s %s", r.ID, r.Node, r.Incarnation, r.State)
			}
		}
	}
	return text.String()
}

// readAll reads every subject at every node.
func (w *simWorld) readAll() {
	reader := w.client(99)
	for _, l := range w.incarnations() {
		if l.serving.Load() == nil {
			continue
		}
		for from := 1; from <= int(w.subjects.Load()); from += 50 {
			var page []int
			for s := from; s < from+50 && s <= int(w.subjects.Load()); s++ {
				page = append(page, s)
			}
			if !w.until(10*time.Second, func() bool { return reader.readPage(l, page) }) {
				w.truth.violated("%v: subjects from %d on can't be read", l, from)
			}
		}
	}
}

// readPage reads some subjects, and reports whether all answered.
func (c *simClient) readPage(l *simIncarnation, page []int) bool {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return c.read(ctx, l, cloakroom.Linearizable, page...)
}

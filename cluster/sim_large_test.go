package cluster

import (
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/test/simnet"
)

// 64 nodes join at once, each gets a replica of every group, and they work through a few faults. The run is short, because the
// handshakes between all pairs take seconds of a core. SIM_SHARDS and SIM_FROM vary it.
func TestSimulationOf64Nodes(t *testing.T) {
	if testing.Short() || raceEnabled {
		t.Skip("64 nodes")
	}
	seed := uint64(simNumber(t, "SIM_FROM", 1))
	memory := simMemory(t)
	w, broken := simBubble(t, seed, func(t *testing.T) *simWorld {
		w := newSimWorld(t, seed, directory.MaxNodes, simNumber(t, "SIM_SHARDS", 1), memory)
		w.living = 4
		w.readReplicas = true
		w.addDisks()
		simLarge(w)
		return w
	})
	t.Logf("%v, %d operations, %+v", w.took, len(w.history.ops), w.net.Stats())
	if len(broken) > 0 {
		t.Errorf("seed %d: %.5000q\n%s", seed, broken, w.log)
	}
}

func simLarge(w *simWorld) {
	defer w.end()
	stop := make(chan struct{})
	var working sync.WaitGroup
	defer working.Wait()
	defer close(stop)
	working.Go(func() { w.truth.watch(w, stop) }) // stopped by stop
	for i, n := range w.nodes {
		n.start(i == 0)
	}
	if !w.until(time.Minute, func() bool { return w.replicated() && w.readsLocally() }) {
		w.truth.violated("not every node reads locally a minute after the start: %s", w.standing())
		return
	}
	for i := range simClients {
		working.Go(func() { w.client(i).run(stop) }) // stopped by stop
	}
	d := rand.New(rand.NewPCG(w.seed, 3))
	faults := []simFault{
		{what: "crash of the directory's leader", begin: crashDirectoryLeader},
		{what: "isolation of the leader of shard 0", begin: isolateShardLeader},
		drawCrash(d, len(w.nodes)),
	}
	for i := range faults {
		faults[i].at = 200 * time.Millisecond
		faults[i].lasts = 1500 * time.Millisecond
	}
	w.injectFaults(faults)
	w.wantService(nobody)
	if !w.until(replicaTime, w.replicated) {
		w.truth.violated("not replicated %v after the faults: %s", replicaTime, w.standing())
	}
	w.readAll()
}

func crashDirectoryLeader(w *simWorld) (end func()) {
	leader := slices.IndexFunc(w.nodes, func(n *simNode) bool {
		c := n.serves()
		return c != nil && slices.Contains(c.groups.LedGroupIDs(), uint32(directory.DirectoryGroup))
	})
	if leader < 0 {
		return nil
	}
	n := w.nodes[leader]
	n.crash(simnet.Silent)
	return func() {
		if n.alive() == nil {
			n.start(false)
		}
	}
}

func isolateShardLeader(w *simWorld) (end func()) {
	leader := w.leader(0)
	if leader < 0 {
		return nil
	}
	w.isolate(leader, simnet.Hold)
	return func() { w.isolate(leader, simnet.Open) }
}

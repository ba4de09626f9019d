package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/peer"
	"cloakroom/internal/test/simnet"
)

// simDeadAfter is after how many seconds of silence a node counts as dead: some
// faults last longer.
const simDeadAfter = 5

// order runs an operation on any node that can, and retries until it succeeds or times out.
func (w *simWorld) order(limit time.Duration, do func(ctx context.Context, c *Cluster) error) error {
	end := time.Now().Add(limit)
	for {
		err := fmt.Errorf("nobody serves")
		for _, l := range w.incarnations() {
			c := l.serving.Load()
			if c == nil || l.node.paused.Load() || c.Directory().Epoch < w.epoch() {
				continue // this node's view is outdated
			}
			ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
			err = do(ctx, c)
			cancel()
			if err == nil {
				return nil
			}
		}
		if time.Now().After(end) {
			return err
		}
		<-time.After(50 * time.Millisecond)
	}
}

// epoch returns the epoch of the newest view.
func (w *simWorld) epoch() (newest uint64) {
	for _, l := range w.incarnations() {
		if c := l.serving.Load(); c != nil {
			newest = max(newest, c.Directory().Epoch)
		}
	}
	return newest
}

// drawDrain drains a node for a while, either fully or only of its leaderships.
func drawDrain(d *rand.Rand, nodes int) simFault {
	a, leadersOnly := d.IntN(nodes), d.IntN(3) == 0
	return simFault{lasts: between(d, 500*time.Millisecond, 8*time.Second), what: fmt.Sprintf("drain of n%d", a+1),
		begin: func(w *simWorld) func() {
			drain := func(cancel bool) error {
				return w.order(5*time.Second, func(ctx context.Context, c *Cluster) error {
					return c.Drain(ctx, w.nodes[a].name, leadersOnly && !cancel, cancel)
				})
			}
			if drain(false) != nil {
				return nil
			}
			return func() { drain(true) } // if this fails, the node stays drained
		}}
}

// drawRemoveAndReadmit removes a crashed node, lets it try to return, and then readmits it with a join token.
func drawRemoveAndReadmit(d *rand.Rand, nodes int) simFault {
	a, end := d.IntN(nodes), simnet.End(d.IntN(2))
	return simFault{lasts: between(d, time.Second, 6*time.Second), what: fmt.Sprintf("expulsion of n%d", a+1),
		begin: func(w *simWorld) func() {
			n := w.nodes[a]
			if l := n.alive(); l == nil || nodes < 4 || !w.canLose(l, nil) {
				return nil
			}
			n.crash(end)
			err := w.order(4*time.Second, func(ctx context.Context, c *Cluster) error { return c.Remove(ctx, n.name, true) })
			w.tell("%s removed: %v", n.name, err)
			n.start(false) // it is refused, again and again
			return func() { w.readmit(n) }
		}}
}

// readmit lets a removed node join again.
func (w *simWorld) readmit(n *simNode) {
	draw := rand.New(rand.NewPCG(w.seed, hashed(n.name)))
	err := w.order(time.Minute, func(ctx context.Context, c *Cluster) error {
		info, _ := c.Directory().Node(n.name)
		hash, key := directory.Digest{byte(draw.Uint32()), byte(draw.Uint32()), byte(draw.Uint32())}, directory.Digest(peer.KeyOf(n.cert.Leaf))
		now := c.local.Config.Clock.Now().UnixMilli()
		switch info.State {
		case directory.Member, directory.Draining:
			return nil
		case directory.Pending:
			return c.orderIfMajority(ctx, "admit", &directory.Command{AdmitNode: &directory.AdmitNode{Name: n.name, Key: info.Key, At: now}})
		}
		token := directory.JoinToken{Hash: hash, Expires: now + 60_000, By: "operator"}
		if err := c.orderIfMajority(ctx, "token", &directory.Command{PutJoinToken: &directory.PutJoinToken{Token: token, At: now}}); err != nil {
			return err
		}
		if err := c.orderIfMajority(ctx, "join", &directory.Command{UseJoinToken: &directory.UseJoinToken{Hash: hash, At: now,
			Node: directory.NodeInfo{Name: n.name, Address: n.name + ":7000", Key: key}}}); err != nil {
			return err
		}
		return c.orderIfMajority(ctx, "admit", &directory.Command{AdmitNode: &directory.AdmitNode{Name: n.name, Key: key, At: now}})
	})
	w.tell("%s taken in again: %v", n.name, err)
}

// TestSimulationOfNodeReplacementAndDrainLosesNoWrites runs operator procedures on clusters of four under load: a node dies, is
// replaced and returns; another is drained, removed, refused and readmitted. A drain never reduces a group's voters, no acknowledged
// write is lost, and the cluster ends up balanced.
func TestSimulationOfNodeReplacementAndDrainLosesNoWrites(t *testing.T) {
	seeds := simNumber(t, "SIM_SEEDS", 6)
	if testing.Short() || raceEnabled {
		seeds = 1
	}
	memory := simMemory(t)
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			t.Parallel()
			_, broken := simBubble(t, seed, func(t *testing.T) *simWorld {
				w := newSimWorld(t, seed, 4, 3, memory)
				w.living, w.clients = 4, simClients/2
				simMembers(w)
				return w
			})
			for _, what := range broken {
				t.Errorf("seed %d: %s", seed, what)
			}
		})
	}
}

func simMembers(w *simWorld) {
	d := rand.New(rand.NewPCG(w.seed, 3))
	defer w.end()
	stop := make(chan struct{})
	var working sync.WaitGroup
	defer working.Wait()
	defer close(stop)
	working.Go(func() { w.truth.watch(w, stop) }) // stopped by stop
	for i, n := range w.nodes {
		n.start(i == 0)
	}
	must := func(what string, limit time.Duration, fine func() bool) bool {
		if w.until(limit, fine) {
			return true
		}
		w.truth.violated("%s: not after %v: %s", what, limit, w.standing())
		return false
	}
	if !must("balanced at first", time.Minute, w.balanced) {
		return
	}
	for i := range w.clients {
		c := w.client(i)
		working.Go(func() { c.run(stop) }) // stopped by stop
	}
	dead := w.nodes[d.IntN(4)]
	dead.crash(simnet.End(d.IntN(2)))
	if !must("the dead one replaced", 30*time.Second, func() bool { return w.holds(dead) == 0 }) {
		return
	}
	dead.start(false)
	if !must("balanced with its new life", time.Minute, w.balanced) {
		return
	}
	drained := w.nodes[d.IntN(4)]
	if err := w.order(10*time.Second, func(ctx context.Context, c *Cluster) error { return c.Drain(ctx, drained.name, false, false) }); err != nil {
		w.truth.violated("drain: %v", err)
		return
	}
	if !must("drained", time.Minute, func() bool { w.votes(); return w.holds(drained) == 0 }) {
		return
	}
	if err := w.order(10*time.Second, func(ctx context.Context, c *Cluster) error { return c.Remove(ctx, drained.name, false) }); err != nil {
		w.truth.violated("remove: %v", err)
		return
	}
	must("it knows that it was removed", time.Minute, func() bool {
		l := drained.alive()
		return l == nil || l.serving.Load() == nil || l.serving.Load().Removed()
	})
	drained.crash(simnet.Reset)
	drained.start(false)
	<-time.After(between(d, 0, 3*time.Second))
	w.readmit(drained)
	if must("balanced in the end", 2*time.Minute, w.balanced) {
		w.readAll()
	}
}

// holds counts a node's replicas in another node's view. If no node can tell, it returns an impossible number.
func (w *simWorld) holds(of *simNode) int {
	for _, l := range w.incarnations() {
		if c := l.serving.Load(); c != nil && l.node != of {
			return c.Directory().Holds(of.name)
		}
	}
	return -1
}

// votes checks that every group has three voters in every view.
func (w *simWorld) votes() {
	for _, l := range w.incarnations() {
		c := l.serving.Load()
		if c == nil {
			continue
		}
		for g := range c.Directory().Groups() {
			info, _ := c.Directory().Group(g)
			voters := 0
			for i := range info.Replicas {
				if info.Replicas[i].State == directory.Voter {
					voters++
				}
			}
			if voters < 3 {
				w.truth.violated("%s has %d voters in a drain: %+v", g, voters, info.Replicas)
			}
		}
	}
}

// balanced reports whether all groups are fully replicated, and no node holds two replicas, or leads two groups, more than another.
func (w *simWorld) balanced() bool {
	if !w.replicated() {
		return false
	}
	holds, leads := map[string]int{}, map[string]int{}
	for _, n := range w.nodes {
		c := n.alive().serving.Load()
		holds[n.name], leads[n.name] = 0, len(c.groups.LedGroupIDs())
		for i := range c.Directory().Shards {
			for _, r := range c.Directory().Shards[i].Replicas {
				if r.Node == n.name {
					holds[n.name]++
				}
			}
		}
	}
	return even(holds) && even(leads)
}

// The directory drops the replicas of its first two voters, and neither hears of that. Each then asked only the other, which
// still listed it, so both stayed without a view for ever.
func TestTwoVotersThatWereDroppedTogetherRejoinTheDirectory(t *testing.T) {
	if testing.Short() {
		t.Skip("long: five nodes, of which two count as dead")
	}
	memory := simMemory(t)
	w, broken := simBubble(t, 1, func(t *testing.T) *simWorld {
		w := newSimWorld(t, 1, 5, 1, memory)
		w.alone(func(*rand.Rand, int) simFault { return simFault{what: t.Name(), begin: cutOffTwoVoters} })
		return w
	})
	if len(broken) > 0 {
		t.Errorf("%s\n%s", broken[0], w.log)
	}
}

func cutOffTwoVoters(w *simWorld) (end func()) {
	voters := w.nodes[0].serves().Directory().Directory.Replicas
	index := func(r directory.ReplicaInfo) int {
		return slices.IndexFunc(w.nodes, func(n *simNode) bool { return n.name == r.Node })
	}
	w.isolate(index(voters[0]), simnet.Swallow)
	w.isolate(index(voters[1]), simnet.Swallow)
	w.between(w.nodes[index(voters[0])], w.nodes[index(voters[1])], simnet.Open)
	other := w.nodes[index(voters[2])].serves()
	if !w.until(time.Minute, func() bool { return len(other.Directory().Directory.Replicas) == 3 }) {
		w.truth.violated("the dead voters stay: %s", w.standing())
	}
	w.net.Heal()
	if !w.until(30*time.Second, w.replicated) {
		w.truth.violated("they have not rejoined: %s", w.standing())
	}
	return func() {}
}

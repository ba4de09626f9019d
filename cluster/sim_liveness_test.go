package cluster

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/internal/test/simnet"
)

const (
	serviceTime = 15 * time.Second  // from the end of the last fault until every shard answers reads and writes
	erasureTime = 20 * time.Second  // from the same moment until every shard gets through a barrier
	replicaTime = 120 * time.Second // from the return of all nodes until every group can lose one
)

// nobody stands in for the index of a node.
const nobody = -1

// recover checks that a majority serves once the faults have ended, and then heals the rest.
func (w *simWorld) recover(d *rand.Rand) {
	left := nobody
	if d.IntN(2) == 0 {
		left = w.leaveOut(d)
	}
	w.wantService(left)
	w.net.Heal()
	for _, n := range w.nodes {
		if n.alive() == nil {
			n.start(false)
		}
	}
	w.tell("all healed")
	if !w.until(replicaTime, w.replicated) {
		w.truth.violated("not replicated %v after everything was healed: %s", replicaTime, w.standing())
	}
}

// leaveOut crashes or isolates a node that every group can do without. It returns that node's index, or nobody.
func (w *simWorld) leaveOut(d *rand.Rand) int {
	// A long-silent node is replaced as dead until it is heard again. Leaving out another node in that time would cost the majority.
	if !w.until(serviceTime, w.heard) {
		w.truth.violated("no leader of the directory hears every node %v after the last fault: %s", serviceTime, w.standing())
	}
	left := d.IntN(len(w.nodes))
	switch l := w.nodes[left].alive(); {
	case d.IntN(2) == 0 && l != nil && w.canLose(l, nil):
		w.nodes[left].crash(simnet.End(d.IntN(2)))
	case w.healthyWithout(left):
		w.isolate(left, simnet.Hold)
	default:
		return nobody
	}
	w.tell("n%d is left out", left+1)
	return left
}

// heard reports whether whoever leads the directory hears every node that is up.
func (w *simWorld) heard() bool {
	for _, n := range w.nodes {
		c := n.serves()
		if c == nil {
			continue
		}
		if m, _ := c.groups.Dir.Lead(); m != nil {
			return !slices.ContainsFunc(w.nodes, func(n *simNode) bool { return n.serves() != nil && !c.Alive(n.name) })
		}
	}
	return false
}

// healthyWithout reports whether every group keeps a majority without a node.
func (w *simWorld) healthyWithout(node int) bool {
	l := w.nodes[node].alive()
	return l == nil || w.canLose(l, nil)
}

// wantService requires that the cluster serves again in time. Call it when the last fault has just ended.
func (w *simWorld) wantService(without int) {
	began := time.Now()
	answered := w.until(serviceTime, func() bool { return w.atEveryShard(without, w.answers) })
	took := time.Since(began)
	w.t.Logf("served again after %v", took.Round(time.Millisecond))
	if !answered || took > serviceTime {
		w.truth.violated("not every shard answers %v after the last fault: %s", serviceTime, w.standing())
		return
	}
	if !w.until(erasureTime-took, func() bool { return w.atEveryShard(without, w.settles) }) {
		w.truth.violated("not every shard can erase %v after the last fault: %s", erasureTime, w.standing())
	}
}

// atEveryShard reports whether probe succeeds for every shard at all running nodes but one, and at two at least: the majority of a group.
func (w *simWorld) atEveryShard(without int, probe func(*Cluster, cloakroom.ShardID) bool) bool {
	ok := make(chan bool)
	asked, up := 0, 0
	for i, n := range w.nodes {
		c := n.serves()
		if i == without || c == nil {
			continue
		}
		up++
		for shard := range cloakroom.ShardID(w.shards) {
			asked++
			go func() { ok <- probe(c, shard) }() // ends with its deadlines
		}
	}
	fine := up >= 2
	for range asked {
		fine = <-ok && fine
	}
	return fine
}

// probeTimeout limits each call of a probe.
const probeTimeout = 2 * time.Second

// probeSubject returns a subject that no client knows.
func probeSubject(shard cloakroom.ShardID) cloakroom.RecordToken {
	return cloakroom.RecordToken{0: 0xff, 1: byte(shard)}
}

func (w *simWorld) writeProbe(c *Cluster, shard cloakroom.ShardID) (cloakroom.Index, error) {
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	version := simVersionOf(simState(w.versions.Add(1)))
	_, at, err := c.Propose(ctx, shard, []command.Command{{Kind: command.Put, SchemaEpoch: 1, Subject: probeSubject(shard), Version: version}})
	return at, err
}

// answers reports whether a node answers a write and both kinds of read. Its view needs a lease too, or it would refuse every request.
func (w *simWorld) answers(c *Cluster, shard cloakroom.ShardID) bool {
	if _, err := w.writeProbe(c, shard); err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	for _, consistency := range []cloakroom.Consistency{cloakroom.Linearizable, cloakroom.Lease} {
		parts := []Part{{Shard: shard, Tokens: []cloakroom.RecordToken{probeSubject(shard)}, Spans: make([]command.Span, 1)}}
		c.ReadParts(ctx, consistency, parts, new(command.Records))
		if parts[0].Err != nil {
			return false
		}
	}
	return !c.Stale(c.LeasedView(), 0)
}

// settles writes, and runs a barrier as for an erasure. That waits for the leases of unresponsive replicas and of earlier leaders to expire.
func (w *simWorld) settles(c *Cluster, shard cloakroom.ShardID) bool {
	at, err := w.writeProbe(c, shard)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*simLease)
	defer cancel()
	return c.Settle(ctx, at) == nil
}

package cluster

import (
	"context"
	"fmt"
	"sync"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/network"
	"cloakroom/internal/topology"
)

// Topology describes the cluster as this node sees it, for [topology.Assess]. It calls no other node.
func (c *Cluster) Topology() *topology.Cluster { return c.net.Monitor.Topology(c.Directory()) }

// Blocker is one reason why a node cannot stop now.
type Blocker struct {
	Group  string // name of the group that needs the node; "" if the reason concerns the whole cluster
	Reason string // what to wait for or to do
}

func (b Blocker) String() string {
	if b.Group == "" {
		return b.Reason
	}
	return b.Group + ": " + b.Reason
}

// CanStop reports whether every group with a voter on node has a majority of other voters
// that this node heard recently, and if not, why. The answer holds for this moment only:
// stopping two nodes together can still stop groups.
func (c *Cluster) CanStop(node string) (safe bool, blockers []Blocker) {
	info, ok := c.Directory().Node(node)
	if !ok || !info.Active() {
		return ok, nil // the node runs no replicas
	}
	if c.local.Alone() {
		return false, []Blocker{{Reason: "it is the only node: stopping it stops the service"}}
	}
	cluster := c.Topology()
	for _, b := range topology.Assess(cluster, node).Blockers {
		blockers = append(blockers, Blocker{b.Group.String(), blockerReason(b, cluster.Replication)})
	}
	return len(blockers) == 0, blockers
}

// blockerReason says why a group cannot go on without a node.
func blockerReason(b topology.Blocker, replication int) string {
	left := fmt.Sprintf("%d of %d voters would be left", b.Left.Working, b.Left.Voters)
	onlyReplica := b.Left.Voters == 1 && !b.CatchingUp
	switch {
	case b.Left.Working+1 < b.Left.Needed():
		return "it has lost its majority, and the only copy is there: start the others, or go on from it with 'cloakroom recover'"
	case b.AwaitsThirdNode:
		return "the only voter is there until a third node joins: add a node"
	case onlyReplica && replication > 1:
		return "the only replica is there: add nodes"
	case onlyReplica:
		return "the only replica is there: add nodes, or drain it first"
	case b.CatchingUp:
		return left + ", another is catching up: wait"
	}
	return fmt.Sprintf("%s, and %d are needed: start the others first, or add nodes", left, b.Left.Needed())
}

// Lagging returns a blocker for each group that would stall without node although enough voters
// answer, because some of them lag, for example on a full disk.
func (c *Cluster) Lagging(ctx context.Context, node string) (blockers []Blocker) {
	if c.local.Alone() || c.groups.Shards.Load() == nil {
		return nil // alone, or not started
	}
	cluster := c.Topology()
	var asking sync.WaitGroup
	places := make(chan struct{}, 16)
	for i := range cluster.Groups {
		places <- struct{}{}
		asking.Go(func() { // ends when its RPCs time out
			c.markBehind(ctx, &cluster.Groups[i], node)
			<-places
		})
	}
	asking.Wait()
	for _, b := range topology.Assess(cluster, node).Blockers {
		if b.Behind != "" {
			reason := "the replica on " + b.Behind + " has not kept up or is out of service: if that lasts, `cloakroom health` says what to do"
			blockers = append(blockers, Blocker{b.Group.String(), reason})
		}
	}
	return blockers
}

// markBehind asks the voters of g for their positions, if node is one of them, and marks the others that lag. That
// includes a replica that is still loading its log, or whose node is stopping.
func (c *Cluster) markBehind(ctx context.Context, g *topology.Group, node string) {
	if !g.HasVoteOn(node) {
		return
	}
	var committed uint64
	for _, r := range g.Replicas {
		if r.State == directory.Preparing {
			continue
		}
		if p, err := c.net.Router.ProgressOf(ctx, g.ID, &directory.ReplicaInfo{ID: r.ID, Node: r.Node.Name}); err == nil {
			committed = max(committed, p.Commit)
		}
	}
	for i, r := range g.Replicas {
		if r.State != directory.Voter || r.Node.Name == node {
			continue
		}
		// Asked after committed was read, so a healthy log has that index.
		p, err := c.net.Router.ProgressOf(ctx, g.ID, &directory.ReplicaInfo{ID: r.ID, Node: r.Node.Name})
		g.Replicas[i].Behind = err != nil || p.Last+network.MaxLag < committed
	}
}

// Repairing reports whether a group is being repaired: it has too few live voters, and an
// available node has no vote in it yet. Groups that have lost their majority do not count.
func (c *Cluster) Repairing() bool { return len(topology.Assess(c.Topology(), "").Repairing) > 0 }

package health

import (
	"slices"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/topology"
)

// judgeGroups reports the worst problem of each group.
func (c *Cluster) judgeGroups(r *Report) {
	t := c.topology()
	a := topology.Assess(t, "")
	var stuck, parked, leaderless, moving, missing, noRoom groups
	for shard, status := range c.groups() {
		switch g := &t.Groups[groupID(shard)]; {
		case g.Stopped:
		case !status.Majority:
			stuck.add(shard)
		case status.Role == "parked":
			parked.add(shard)
		case g.Leader == "" && (status.Role != "absent" || c.Checkup != nil): // at the API port, a node without a replica may not know the leader
			if c.canElect(g) && !c.DiskFailed(c.Node) { // otherwise the findings about the group's nodes give the advice
				leaderless.add(shard)
			}
		case g.NoRoom:
			noRoom.add(shard)
		case slices.Contains(a.Moving, g.ID) || slices.Contains(a.Surplus, g.ID):
			moving.add(shard)
		case slices.Contains(a.Missing, g.ID):
			missing.add(shard)
		}
	}
	if stuck.some() {
		r.addFinding(healthcode.NoMajority, "", c.Node+" reaches no majority of "+stuck.String(), noMajorityAdvice(&a))
	}
	if parked.some() && !r.HasProblem(healthcode.ReplicaStopped) { // the API port gives no reason
		r.addFinding(healthcode.ReplicaStopped, c.Node, c.Node+" has taken its replica of "+parked.String()+" out of service",
			"`cloakroom shards list` says why")
	}
	if leaderless.some() {
		r.addFinding(healthcode.NoLeader, "", "nobody leads "+leaderless.String(), "wait for the election")
	}
	if moving.some() {
		r.addMoving("replicas of " + moving.String() + " are being copied or moved")
	}
	if s := c.shortage(); noRoom.some() {
		r.addFinding(healthcode.ReplicasMissing, "", "replicas of "+noRoom.String()+" are missing, and "+s.Text, s.Action)
	}
	if missing.some() {
		r.addFinding(healthcode.ReplicasMissing, "", "replicas of "+missing.String()+" are missing", "the cluster makes them once enough nodes run")
	}
}

// judgeRefusingShards reports shards that have refused writes for a minute, unless the report has a problem that
// stops writes. Its advice then comes first.
func (c *Cluster) judgeRefusingShards(r *Report) {
	causes := []healthcode.Code{healthcode.NoMajority, healthcode.CutOff, healthcode.ShardStopped, healthcode.DiskFull}
	if slices.ContainsFunc(causes, r.HasProblem) {
		return
	}
	for _, n := range c.Nodes {
		for _, w := range n.Warnings {
			if w.Is(healthcode.WritesRefused) {
				r.addFinding(healthcode.WritesRefused, n.Name, w.Text, w.Action)
			}
		}
	}
}

// judgeRebalancing reports a cluster that is between two moves of replicas, and has no other problem.
func (c *Cluster) judgeRebalancing(r *Report) {
	if r.Well && c.Checkup != nil && c.Checkup.Rebalancing {
		r.addMoving("replicas are being moved, to balance the nodes")
	}
}

func (r *Report) addMoving(text string) {
	r.addFinding(healthcode.CatchingUp, "", text, "wait; `cloakroom shards list` shows them")
}

// noMajorityAdvice says what to do about groups that would have a majority if their nodes were back.
func noMajorityAdvice(a *topology.Assessment) string {
	if len(a.Rejoin) > 0 {
		return rejoinAdvice(a.Rejoin) + "; only if no node can come back, see `cloakroom recover --help`"
	}
	return "bring the other nodes back; if they are gone for good, see `cloakroom recover --help`"
}

// canElect reports whether most voters of a group are on nodes that run and have no failed replica.
func (c *Cluster) canElect(g *topology.Group) bool {
	var q topology.Quorum
	for _, r := range g.Replicas {
		hasFailure := func(n sysapi.NodeStatus) bool { return n.Name == r.Node.Name && replicaFailure(&n) != nil }
		q.Add(r.State, r.Node.Up() && !slices.ContainsFunc(c.Nodes, hasFailure))
	}
	return q.Majority()
}

package health

import (
	"fmt"
	"slices"

	"cloakroom/cluster/directory"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/topology"
)

// Obstacle returns what an operator must do before the named node can become safe to stop.
// It returns "" if waiting may be enough.
func (c *Cluster) Obstacle(name string) string {
	cost := "If you stop it anyway, requests fail until it is back, and you may have to unseal it."
	if c.Recovery == "none" {
		cost = "If you stop it anyway, subjects are lost, because recovery.mode is none."
	}
	switch a := c.assess(name); a.Next {
	case topology.KeepRunning:
		return "The disk of " + name + " has failed, and its memory may hold the last copy. Keep it running, and do what `cloakroom health` says."
	case topology.RestoreShard:
		return "A shard on " + name + " has stopped. First do what `cloakroom health` says."
	case topology.StartOthers:
		return "The cluster needs " + joinNames(a.Absent) + " first, or a replacement. `cloakroom health` says what to do."
	case topology.StartNode:
		return "Only " + name + " has its shards: start it again."
	case topology.JoinAndDrain:
		return "cluster.replication is 1. Join another node, then run `cloakroom nodes drain " + name + "`. " + cost
	case topology.DrainNode:
		return "cluster.replication is 1. Run `cloakroom nodes drain " + name + "` first. " + cost
	case topology.JoinNodes:
		return "A cluster needs three nodes to go on without one. Join more nodes first. " + cost
	case topology.AddRoom:
		return "Shards on " + name + " have too few copies, and no running node has room for more. `cloakroom health` says what to do."
	}
	return ""
}

// Stuck reports whether the directory, or a shard on the named node, will lack a majority until
// an operator acts. No replica can move in that state.
func (c *Cluster) Stuck(name string) bool { return c.assess(name).Stuck }

// RemovalObstacle returns why the named node must not be drained or, if dead is set, removed as dead: a group without a majority
// may need it, or a drain would leave too few nodes for the replicas. It returns "" if there is no such reason.
func (c *Cluster) RemovalObstacle(name string, dead bool) string {
	t := c.topology()
	stopped := groupsOf(slices.DeleteFunc(topology.Assess(t, name).NoMajority, func(g directory.GroupID) bool {
		return g != directory.DirectoryGroup && !t.Groups[g].HasVoteOn(name)
	}))
	others := 0
	for _, n := range t.Nodes {
		if n.Name != name && n.TakesReplicas() {
			others++
		}
	}
	switch {
	case stopped.some():
		return "There is no majority for " + stopped.String() + ", and " + name + " may be needed to get it back. Start the nodes that are down. If they are gone for good, see `cloakroom recover --help`."
	case !dead && others < c.replication():
		return fmt.Sprintf("Each shard needs %d nodes, and without %s only %d would be up. Add a node first.", c.replication(), name, others)
	}
	return ""
}

// StoppedByRemoval names the shards that have no majority once the named node is removed as dead, and the way back. It
// returns "" if there is no such shard.
func (c *Cluster) StoppedByRemoval(name string) string {
	t := c.topology()
	var shards []string
	for _, b := range topology.Assess(t, name).Blockers {
		if shard, isShard := b.Group.Shard(); isShard {
			shards = append(shards, fmt.Sprint(shard))
		}
	}
	if len(shards) == 0 {
		return ""
	}
	text := "Without " + name + ", shards " + joinNames(shards) + " have no majority, and answer nothing. "
	if len(shards) == 1 {
		text = "Without " + name + ", shard " + shards[0] + " has no majority, and answers nothing. "
	}
	t.Remove(name, c.Recovery != "none")
	a := topology.Assess(t, "")
	if len(a.Start) > 0 {
		text += "Start " + joinNames(a.Start) + " if you can. "
	}
	if len(a.Rejoin) > 0 {
		text += "To undo the removal, " + rejoinAdvice(a.Rejoin) + ". "
	}
	return text + "Keep every disk. `cloakroom health` says what to do if no node can come back."
}

// LeadersObstacle says why the other voters do not take over the groups that the named node leads. passes is true if that
// may end by itself, as it does when a replica is catching up.
func (c *Cluster) LeadersObstacle(name string) (reason string, passes bool) {
	t := c.topology()
	report := c.Judge()
	for _, g := range t.Groups {
		if g.Leader != name {
			continue
		}
		isOtherVoter := func(f Finding) bool { return f.Node != name && g.HasVoteOn(f.Node) }
		if i := slices.IndexFunc(report.Problems, isOtherVoter); i >= 0 {
			f := report.Problems[i]
			return f.String(), f.Is(healthcode.Starting, healthcode.CatchingUp)
		}
		isSlowVoter := func(f Finding) bool {
			return isOtherVoter(f) && f.Is(healthcode.DiskSlow, healthcode.NodeStalling)
		}
		if i := slices.IndexFunc(report.Warnings, isSlowVoter); i >= 0 {
			return report.Warnings[i].String(), false
		}
	}
	return "the other voters have not taken them: `cloakroom health` says whether one of them has a problem", true
}

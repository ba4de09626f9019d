package health

import (
	"fmt"
	"slices"
	"strings"

	"cloakroom/internal/sysapi"
)

// Obstacle returns what an operator must do before the named node can become safe to stop.
// It returns "" if waiting may be enough.
func (c *Cluster) Obstacle(name string) string {
	cost := "If you stop it anyway, requests fail until it is back, and you may have to unseal it."
	if c.Recovery == "none" {
		cost = "If you stop it anyway, subjects are lost, because recovery.mode is none."
	}
	var absent []string
	spare := 0 // other nodes that can hold replicas
	for _, n := range c.Nodes {
		switch {
		case n.Name == name:
		case c.absent(n.Name):
			absent = append(absent, n.Name)
		default:
			spare++
		}
	}
	switch {
	case c.mayHoldLastCopy(name):
		return "The disk of " + name + " has failed, and its memory may hold the last copy. Keep it running, and do what `cloakroom health` says."
	case c.stoppedShardsOn(name) > 0:
		return "A shard on " + name + " has lost its majority for good. Run `cloakroom recover` first."
	case len(absent) > 0 && (spare < 2 && c.replication() > 1 || c.Stuck(name)):
		return "The cluster needs " + strings.Join(absent, " and ") + " first, or a replacement. `cloakroom health` says what to do."
	case c.replication() == 1 && c.absent(name):
		return "Only " + name + " has its shards: start it again."
	case c.replication() == 1 && spare == 0:
		return "cluster.replication is 1. Join another node, then run `cloakroom nodes drain " + name + "`. " + cost
	case c.replication() == 1 && !c.draining(name):
		return "cluster.replication is 1. Run `cloakroom nodes drain " + name + "` first. " + cost
	case c.replication() > 1 && spare < 2:
		return "A cluster needs three nodes to go on without one. Join more nodes first. " + cost
	case c.votesInShortShard(name) && (len(absent) > 0 || !slices.ContainsFunc(c.Nodes, func(n sysapi.NodeStatus) bool { return c.Down(n.Name) })):
		return "Shards on " + name + " have too few copies, and no running node has room for more. `cloakroom health` says what to do."
	}
	return ""
}

// votesInShortShard reports whether a node votes in a shard that has too few copies for lack of room.
func (c *Cluster) votesInShortShard(name string) bool {
	return slices.ContainsFunc(c.Shards, func(s sysapi.ShardStatus) bool {
		return slices.Contains(c.shortage().Shards, s.Shard) && slices.Contains(voters(&s.GroupStatus), name)
	})
}

// stoppedShardsOn counts the stopped shards that have a voter on a node.
func (c *Cluster) stoppedShardsOn(name string) (count int) {
	for _, l := range c.Losses {
		if l.Stopped && l.Shard >= 0 && l.Shard < len(c.Shards) && slices.Contains(voters(&c.Shards[l.Shard].GroupStatus), name) {
			count++
		}
	}
	return count
}

// Stuck reports whether the directory, or a shard on the named node, will lack a majority until
// an operator acts. No replica can move in that state.
func (c *Cluster) Stuck(name string) bool {
	for shard, g := range c.groups() {
		all, left := voters(g), slices.DeleteFunc(voters(g), c.absent)
		if len(left) <= len(all)/2 && (shard == directoryGroup || slices.Contains(all, name)) {
			return true
		}
	}
	return c.stoppedShardsOn(name) > 0
}

// absent reports whether a node will not come back by itself.
func (c *Cluster) absent(name string) bool {
	return c.checkup(name).Missed || c.listed(name).Waits || c.DiskFailed(name)
}

// RemovalObstacle returns why the named node must not be drained or, if dead is set, removed as dead: a group without a majority
// may need it, or a drain would leave too few nodes for the replicas. It returns "" if there is no such reason.
func (c *Cluster) RemovalObstacle(name string, dead bool) string {
	var stopped groups
	for shard, g := range c.groups() {
		if !g.Majority && (shard == directoryGroup || slices.Contains(voters(g), name)) {
			stopped.add(shard)
		}
	}
	others := 0
	for _, n := range c.Nodes {
		if n.Name != name && c.usable(n.Name) {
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

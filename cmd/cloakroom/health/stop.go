package health

import (
	"slices"
	"strings"
)

// Obstacle says what a person must do before a node that is not safe to stop can become
// so. It returns "" if waiting may be enough.
func (c *Cluster) Obstacle(name string) string {
	cost := "If you stop it anyway, requests fail until it is back, and you may have to unseal it."
	if c.Recovery == "none" {
		cost = "If you stop it anyway, subjects are lost, because recovery.mode is none."
	}
	var absent []string // nodes that will not come back by themselves
	spare := 0          // other nodes that can hold replicas
	for _, n := range c.Nodes {
		switch {
		case n.Name == name:
		case c.checkup(n.Name).Missed || c.listed(n.Name).Waits:
			absent = append(absent, n.Name)
		default:
			spare++
		}
	}
	switch {
	case c.holdsStoppedShard(name):
		return "A shard on " + name + " has lost its majority for good. Run `cloakroom recover` first."
	case len(absent) > 0 && (spare < 2 && c.replication() > 1 || c.needs(absent)):
		return "First start or admit " + strings.Join(absent, " and ") + ". If a node is gone for good, replace it: `cloakroom health` says how."
	case c.replication() == 1 && spare == 0:
		return "cluster.replication is 1. Join another node, then run `cloakroom nodes drain " + name + "`. " + cost
	case c.replication() == 1 && !c.emptying(name):
		return "cluster.replication is 1. Run `cloakroom nodes drain " + name + "` first. " + cost
	case c.replication() > 1 && spare < 2:
		return "A cluster needs three nodes to go on without one. Join more nodes first. " + cost
	}
	return ""
}

func (c *Cluster) holdsStoppedShard(name string) bool {
	for _, l := range c.Losses {
		if l.Stopped && l.Shard >= 0 && l.Shard < len(c.Shards) && slices.Contains(voters(&c.Shards[l.Shard].GroupStatus), name) {
			return true
		}
	}
	return false
}

// needs reports whether a group has no majority without those nodes. It cannot replace them then.
func (c *Cluster) needs(nodes []string) bool {
	for _, g := range c.groups() {
		left := slices.DeleteFunc(voters(g), func(node string) bool { return slices.Contains(nodes, node) })
		if len(left) <= len(voters(g))/2 {
			return true
		}
	}
	return false
}

package placement

import (
	"cloakroom/cluster/directory"
)

const (
	// fiveVoters is the size of the directory in a large cluster. Every request needs the
	// directory, so it must survive the loss of any two nodes.
	fiveVoters = 5
	// votersPerZone is the most of those five voters in one zone, so that the loss of a zone leaves a majority.
	votersPerZone = 2
)

// Voters returns how many voters a group should have. The directory has five if five nodes
// can hold one.
func Voters(v *directory.View, g directory.GroupID) int {
	if g != directory.DirectoryGroup || v.Settings.Replication == 1 {
		return v.Wanted()
	}
	zoned := countZones(v) >= zonesNeeded
	zones := make(map[string]int)
	candidates := 0
	for i := range v.Nodes {
		n := &v.Nodes[i]
		zoneFull := zoned && zones[n.Zone] >= votersPerZone
		if n.Active() && !n.Emptying() && !zoneFull {
			zones[n.Zone]++
			candidates++
		}
	}
	if candidates < fiveVoters {
		return v.Wanted()
	}
	return fiveVoters
}

// DefersSecondVote reports whether a group with one voter gets a second only together with a third. Two voters need
// each other, so the second alone would add a node whose death stops the group. With logs in memory the second
// replica votes at once, because otherwise the shard would lose its data when its only voter stops.
func DefersSecondVote(v *directory.View) bool {
	logsOnDisk := v.Settings.RecoveryMode == directory.Continuous
	return v.Settings.Replication > 1 && logsOnDisk
}

// AwaitsThirdNode reports whether g keeps its single voter until a third node joins.
func AwaitsThirdNode(v *directory.View, g directory.GroupID) bool {
	return DefersSecondVote(v) && v.Wanted() == 2 && v.Voters(g) == 1
}

// Votes returns the most voters that a group may have, and a function that ranks a replica without a vote.
// The lowest rank should get the next vote. A replica for which ok is false must not get one.
//
// Every replica of a shard gets a vote, including the extra one during a move. Every node has a replica
// of the directory, for its view, and the voters are chosen among those. They avoid draining nodes unless
// there are too few others, and are spread over the zones if there are three. A voter that must be
// replaced, because its node is dead or draining or it is the third of five in one zone, raises the
// limit by one for its successor.
func Votes(
	v *directory.View, health Health, g directory.GroupID,
) (limit int, fits func(*directory.ReplicaInfo) (rank int, ok bool)) {
	if g == directory.DirectoryGroup {
		return directoryVotes(v, health)
	}
	group, _ := v.Group(g)
	staying := count(group.Replicas, func(r directory.ReplicaInfo) bool { return r.State != directory.Leaving })
	rankEqually := func(*directory.ReplicaInfo) (int, bool) { return 0, true }
	return max(Voters(v, g), staying), rankEqually
}

// directoryVotes is [Votes] for the directory.
func directoryVotes(v *directory.View, health Health) (limit int, fits func(*directory.ReplicaInfo) (int, bool)) {
	group, _ := v.Group(directory.DirectoryGroup)
	wanted := Voters(v, directory.DirectoryGroup)
	candidates := 0
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Active() && !n.Emptying() {
			candidates++
		}
	}
	mustReplace := func(n *directory.NodeInfo) bool {
		canDrain := n.Emptying() && candidates >= wanted
		return health.Dead[n.Name] || canDrain
	}
	zoned := countZones(v) >= zonesNeeded
	zones := make(map[string]int) // number of voters that stay, by zone
	zoneFull := func(zone string) bool { return wanted == fiveVoters && zoned && zones[zone] >= votersPerZone }
	limit = wanted
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if r.State != directory.Voter {
			continue
		}
		n, _ := v.Node(r.Node)
		if mustReplace(&n) || zoneFull(n.Zone) {
			limit++
		} else {
			zones[n.Zone]++
		}
	}
	return limit, func(r *directory.ReplicaInfo) (int, bool) {
		n, _ := v.Node(r.Node)
		if !zoned {
			return 0, !mustReplace(&n)
		}
		return zones[n.Zone], !mustReplace(&n) && !zoneFull(n.Zone)
	}
}

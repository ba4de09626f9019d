package directory

import (
	"fmt"
	"slices"
)

// IsReadReplica reports whether group g lists the replica with that ID among its read replicas, even as leaving.
func (v *View) IsReadReplica(g GroupID, id string) bool {
	p, there := v.byReplica[id]
	group, _ := v.Group(g)
	return there && p.group == g && p.at >= len(group.Replicas)
}

// ReadReplicasOn counts the read replicas among those that a node [View.Holds].
func (v *View) ReadReplicasOn(node string) (count int) {
	for i := range v.Shards {
		for _, r := range v.Shards[i].ReadReplicas {
			hasLog := r.Durable || v.LogSurvives(&r)
			if r.Node == node && hasLog {
				count++
			}
		}
	}
	return count
}

// addReadReplica ends an [AddReplica] for a read replica that has passed the checks for any replica.
func addReadReplica(next *View, g GroupID, r ReplicaInfo) Result {
	group, _ := next.Group(g)
	n, _ := next.Node(r.Node)
	switch {
	case g == DirectoryGroup:
		return invalid("only a shard has read replicas")
	case !next.Settings.ReadReplicas:
		return conflict("cluster.read_replicas is off")
	case n.Emptying():
		return conflict("the node is being drained")
	case len(group.ReadReplicas) >= MaxReplicas:
		detail := fmt.Sprintf("%s has %d read replicas, leaving ones included", g, MaxReplicas)
		return Result{Code: Exhausted, Detail: detail}
	}
	next.setAllReplicas(g, group.Replicas, append(slices.Clone(group.ReadReplicas), r))
	return Result{}
}

// setReadReplica is [SetReplica] for a read replica. One that becomes Preparing moves to the group's Replicas.
func setReadReplica(next *View, cmd *SetReplica) Result {
	group, _ := next.Group(cmd.Group)
	_, r, _ := next.Replica(cmd.ID)
	switch {
	case cmd.State != Preparing && cmd.State != Leaving:
		return invalid("a read replica becomes preparing or leaving")
	case r.State == cmd.State:
		return already()
	case r.State == Leaving:
		return conflict("the replica is leaving")
	case cmd.Seen > 0 && cmd.Seen < group.Changed:
		return conflict(fmt.Sprintf("%s changed at epoch %d", cmd.Group, group.Changed))
	case cmd.State == Preparing && len(group.Replicas) >= MaxReplicas:
		detail := fmt.Sprintf("%s has %d replicas, leaving ones included", cmd.Group, MaxReplicas)
		return Result{Code: Exhausted, Detail: detail}
	}
	r.State = cmd.State
	others := withoutReplica(group.ReadReplicas, r.ID)
	if r.State == Preparing {
		next.setAllReplicas(cmd.Group, append(slices.Clone(group.Replicas), r), others)
	} else {
		next.setAllReplicas(cmd.Group, group.Replicas, append(others, r))
	}
	return Result{}
}

// readReplicasFault returns what is wrong with how one group of v divides its replicas into its two lists, or "".
func (v *View) readReplicasFault(id GroupID, g *GroupInfo) string {
	readOnly := func(r ReplicaInfo) bool { return r.State == ReadOnly }
	mayVote := func(r ReplicaInfo) bool { return r.State == Preparing || r.State == Voter }
	allowed := id != DirectoryGroup && v.Features().ReadReplicas()
	switch {
	case len(g.ReadReplicas) > 0 && !allowed:
		return "it cannot have read replicas"
	case len(g.ReadReplicas) > MaxReplicas:
		return fmt.Sprintf("more than %d read replicas", MaxReplicas)
	case slices.ContainsFunc(g.Replicas, readOnly) || slices.ContainsFunc(g.ReadReplicas, mayVote):
		return "a replica is in the wrong list"
	}
	return ""
}

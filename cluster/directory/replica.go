package directory

import (
	"fmt"
	"slices"
)

// AddReplica registers the identity of a replica that is about to be created. The machine ignores
// Replica.Durable: the replica is durable if its group's logs are on disk and its node has a folder.
type AddReplica struct {
	Group GroupID `json:"group"`
	// Seen is the epoch of the view in which the proposer found the replica missing. The command is refused
	// if the group has changed since, so a delayed command cannot bring back a dropped identity.
	Seen    uint64      `json:"seen"`
	Replica ReplicaInfo `json:"replica"` // its state must be Preparing, or ReadOnly for a read replica
}

// SetReplica moves a replica forward: read-only → preparing → voter → leaving. It can leave from any
// state, but the last voter of a group cannot.
type SetReplica struct {
	Group GroupID      `json:"group"`
	ID    string       `json:"id"`
	State ReplicaState `json:"state"`
	// Seen is the epoch of the view in which the proposer decided that the replica should leave. The command
	// is refused if the group has changed since, so two proposers that see one surplus replica do not
	// remove two. 0 skips the check.
	Seen uint64 `json:"seen,omitempty"`
}

// DropReplica deletes a leaving replica from the directory. It is proposed after the group's leader has
// seen the removal committed in the group.
type DropReplica struct {
	Group GroupID `json:"group"`
	ID    string  `json:"id"`
}

func addReplica(next *View, cmd *AddReplica) Result {
	r := cmd.Replica
	n, there := next.Node(r.Node)
	r.Durable = next.NewReplicaDurable(cmd.Group, r.Node)
	r.Kept = false
	if fault := r.fault(); fault != "" {
		return invalid(fault)
	}
	if r.State != Preparing && r.State != ReadOnly {
		return invalid("a replica is added as preparing")
	}
	group, grouped := next.Group(cmd.Group)
	if !grouped {
		return notFound("no such group")
	}
	g, known, taken := next.Replica(r.ID)
	known.State = r.State
	if taken && g == cmd.Group && known == r {
		return already()
	}
	if _, _, at := next.ReplicaAt(r.Address); taken || at {
		return conflict("the identity is taken")
	}
	if !there {
		return notFound("no such node")
	}
	staysOnNode := func(other ReplicaInfo) bool { return other.Node == r.Node && other.State != Leaving }
	switch {
	case n.Incarnation != r.Incarnation || !next.LogSurvives(&r):
		return conflict("another life of the node is registered")
	case cmd.Seen < group.Changed:
		return conflict(fmt.Sprintf("%s changed at epoch %d", cmd.Group, group.Changed))
	case len(group.Replicas) >= next.ReplicaLimit():
		detail := fmt.Sprintf("%s has %d replicas, leaving ones included", cmd.Group, next.ReplicaLimit())
		return Result{Code: Exhausted, Detail: detail}
	case group.contains(staysOnNode):
		return conflict("the node has a replica of " + cmd.Group.String())
	case r.State == ReadOnly:
		return addReadReplica(next, cmd.Group, r)
	}
	next.setReplicas(cmd.Group, append(slices.Clone(group.Replicas), r))
	return Result{}
}

// RefoundGroup restarts a shard empty, in its next generation, with Replica as its first voter.
// The incarnations of all old voters must have ended: their logs were in memory, so the data is
// certainly gone. The new voter is not durable until a [KeepReplica], so if it never starts, it ends
// with its node's incarnation and can be replaced.
type RefoundGroup struct {
	Group   GroupID     `json:"group"`
	Seen    uint64      `json:"seen"`    // see [AddReplica.Seen]
	Replica ReplicaInfo `json:"replica"` // a voter, in its node's current incarnation
}

func refoundGroup(next *View, cmd *RefoundGroup) Result {
	r := cmd.Replica
	if fault := r.fault(); fault != "" {
		return invalid(fault)
	}
	if _, shard := cmd.Group.Shard(); !shard || r.State != Voter || r.Durable || r.Kept {
		return invalid("a shard is founded anew with a voter")
	}
	group, there := next.Group(cmd.Group)
	if !there {
		return notFound("no such group")
	}
	g, known, taken := next.Replica(r.ID)
	if taken && g == cmd.Group && known == r {
		return already()
	}
	if _, _, at := next.ReplicaAt(r.Address); taken || at {
		return conflict("the identity is taken")
	}
	n, _ := next.Node(r.Node)
	switch {
	case n.Incarnation != r.Incarnation || !n.Active():
		return conflict("another life of the node is registered")
	case cmd.Seen < group.Changed:
		return conflict(fmt.Sprintf("%s changed at epoch %d", cmd.Group, group.Changed))
	case !next.Lost(cmd.Group):
		return conflict("a voter of " + cmd.Group.String() + " lives")
	}
	next.setAllReplicas(cmd.Group, []ReplicaInfo{r}, nil)
	next.Shards[cmd.Group-1].Generation++
	return Result{}
}

// Lost reports whether the logs of all voters and all leaving replicas of g are gone.
// Leaving replicas count because they may still vote.
func (v *View) Lost(g GroupID) bool {
	group, there := v.Group(g)
	return there && !slices.ContainsFunc(group.Replicas, func(r ReplicaInfo) bool {
		return r.State != Preparing && v.LogSurvives(&r)
	})
}

func setReplica(next *View, cmd *SetReplica) Result {
	if next.IsReadReplica(cmd.Group, cmd.ID) {
		return setReadReplica(next, cmd)
	}
	if cmd.State != Voter && cmd.State != Leaving {
		return invalid("a replica becomes voter or leaving")
	}
	group, at, there := next.findReplica(cmd.Group, cmd.ID)
	if !there {
		return notFound("no such replica of " + cmd.Group.String())
	}
	switch now := group.Replicas[at].State; {
	case now == cmd.State:
		return already()
	case now == Leaving:
		return conflict("the replica is leaving")
	case cmd.Seen > 0 && cmd.Seen < group.Changed:
		return conflict(fmt.Sprintf("%s changed at epoch %d", cmd.Group, group.Changed))
	case now == Voter && voters(group.Replicas) == 1:
		return conflict("it is the last voter of " + cmd.Group.String())
	}
	replicas := slices.Clone(group.Replicas)
	replicas[at].State = cmd.State
	next.retire(replicas)
	next.setReplicas(cmd.Group, replicas)
	return Result{}
}

func dropReplica(next *View, cmd *DropReplica) Result {
	if _, there := next.Group(cmd.Group); !there {
		return notFound("no such group")
	}
	g, r, there := next.Replica(cmd.ID)
	switch {
	case !there:
		return already()
	case g != cmd.Group:
		return notFound("no such replica of " + cmd.Group.String())
	case r.State != Leaving:
		return conflict("the replica is not leaving")
	}
	group, _ := next.Group(g)
	next.setAllReplicas(g, withoutReplica(group.Replicas, r.ID), withoutReplica(group.ReadReplicas, r.ID))
	return Result{}
}

// withoutReplica returns a copy of replicas that lacks the one with that ID.
func withoutReplica(replicas []ReplicaInfo, id string) []ReplicaInfo {
	return slices.DeleteFunc(slices.Clone(replicas), func(r ReplicaInfo) bool { return r.ID == id })
}

// findReplica returns group g and the index of the replica with that ID in its Replicas. It finds no read replica.
func (v *View) findReplica(g GroupID, id string) (group GroupInfo, at int, there bool) {
	p, there := v.byReplica[id]
	if !there || p.group != g {
		return GroupInfo{}, 0, false
	}
	group, _ = v.Group(g)
	return group, p.at, p.at < len(group.Replicas)
}

// retireAll marks, in every group, the replicas whose logs are gone as leaving; see retire.
func (v *View) retireAll() {
	for g := range v.Groups() {
		group, _ := v.Group(g)
		replicas := slices.Clone(group.Replicas)
		readReplicas := slices.Clone(group.ReadReplicas)
		retired := v.retire(replicas)
		retiredReader := v.retire(readReplicas)
		if retired || retiredReader {
			v.setAllReplicas(g, replicas, readReplicas)
		}
	}
}

// retire marks each replica whose log is gone as leaving, except the last voter. It modifies replicas
// in place, and reports whether it changed any.
func (v *View) retire(replicas []ReplicaInfo) bool {
	changed := false
	votersLeft := voters(replicas)
	for i := range replicas {
		r := &replicas[i]
		if r.State == Leaving || v.LogSurvives(r) {
			continue
		}
		if r.State == Voter {
			if votersLeft == 1 {
				continue
			}
			votersLeft--
		}
		r.State = Leaving
		changed = true
	}
	return changed
}

package directory

import (
	"fmt"
	"iter"
	"math"
	"slices"
	"strconv"

	"cloakroom"
)

// GroupID numbers the Raft groups of a cluster: 0 is the directory, 1+n is
// shard n.
type GroupID uint32

// DirectoryGroup is the group of the directory itself.
const DirectoryGroup GroupID = 0

// ShardGroup returns the group of a shard.
func ShardGroup(id cloakroom.ShardID) GroupID { return GroupID(id) + 1 }

// Shard returns the shard of group g. It returns false for the directory.
func (g GroupID) Shard() (cloakroom.ShardID, bool) {
	if g == DirectoryGroup || g > math.MaxUint16+1 {
		return 0, false
	}
	return cloakroom.ShardID(g - 1), true
}

// String returns "directory" or "shard 3".
func (g GroupID) String() string {
	if g == DirectoryGroup {
		return "directory"
	}
	return "shard " + strconv.FormatUint(uint64(g)-1, 10)
}

const (
	// MaxReplicas bounds the replicas of one group at any level. Every node can have a replica, and one that is
	// leaving.
	MaxReplicas = 2 * MaxNodes
	// smallGroupReplicas is the bound at the levels without large groups.
	smallGroupReplicas = 16
)

// ReplicaLimit returns how many replicas one group can have at the cluster's level, leaving ones included. A node that
// keeps restarting leaves one replica behind each time, until the group has a leader that removes them.
func (v *View) ReplicaLimit() int {
	if v.Features().LargeGroups() {
		return MaxReplicas
	}
	return smallGroupReplicas
}

// GroupInfo lists the replicas of one group. Every group of an initialised cluster has a voter.
type GroupInfo struct {
	Generation uint32 `json:"generation"` // counted from 1; a restore begins a new generation
	// Changed is the epoch of the view in which the replicas last changed; see [AddReplica.Seen].
	Changed  uint64        `json:"changed,omitempty"`
	Replicas []ReplicaInfo `json:"replicas"` // replicas in the order they were added
	// ReadReplicas are the replicas of a shard that only answer reads. Each is ReadOnly or Leaving, and none has ever
	// had a vote. They need level 8.
	ReadReplicas []ReplicaInfo `json:"read_replicas,omitempty"`
}

// All yields the replicas of g, and then its read replicas.
func (g *GroupInfo) All() iter.Seq[*ReplicaInfo] {
	return func(yield func(*ReplicaInfo) bool) {
		for at := range len(g.Replicas) + len(g.ReadReplicas) {
			if !yield(g.at(at)) {
				return
			}
		}
	}
}

// at returns the replica at that position of [GroupInfo.All].
func (g *GroupInfo) at(position int) *ReplicaInfo {
	if position < len(g.Replicas) {
		return &g.Replicas[position]
	}
	return &g.ReadReplicas[position-len(g.Replicas)]
}

// contains reports whether any replica or read replica of g matches.
func (g *GroupInfo) contains(matches func(ReplicaInfo) bool) bool {
	return slices.ContainsFunc(g.Replicas, matches) || slices.ContainsFunc(g.ReadReplicas, matches)
}

// ShardInfo describes one shard and its group.
type ShardInfo struct {
	ID cloakroom.ShardID `json:"id"`
	GroupInfo
	Seed *Seed `json:"seed,omitempty"` // set until the new generation's voter has its state
	Loss *Loss `json:"loss,omitempty"` // set until an operator accepts the loss
}

// ReplicaState is a stage in a replica's lifecycle. It only moves forward.
type ReplicaState string

// The states of a replica.
const (
	ReadOnly  ReplicaState = "read-only" // a read replica; it must become Preparing to get a vote
	Preparing ReplicaState = "preparing" // the replica must still be started, joined as a non-voter, and caught up
	Voter     ReplicaState = "voter"     // counts towards the quorum
	Leaving   ReplicaState = "leaving"   // the replica must be removed from its Raft group, and then from the directory
)

// ReplicaInfo describes one replica of a group. ID and Address identify the replica's log: if the log
// is lost, neither is used again.
type ReplicaInfo struct {
	ID          string       `json:"id"`      // Raft server ID
	Address     string       `json:"address"` // virtual address, unique per replica
	Node        string       `json:"node"`
	Incarnation string       `json:"life"` // the node's incarnation in which the replica was created
	State       ReplicaState `json:"state"`
	// Durable means that the log is on the node's disk and survives a restart. See [View.StoresOnDisk].
	Durable bool `json:"durable,omitempty"`
	// Kept means that the log was moved to the node's disk in this incarnation. The replica becomes
	// Durable once the logs of all voters have been moved.
	Kept bool `json:"kept,omitempty"`
}

// replicaRef locates a replica in a view: its group and its position in [GroupInfo.All].
type replicaRef struct {
	group GroupID
	at    int
}

// Groups yields every group, the directory first.
func (v *View) Groups() iter.Seq[GroupID] {
	return func(yield func(GroupID) bool) {
		for g := range GroupID(len(v.Shards) + 1) {
			if !yield(g) {
				return
			}
		}
	}
}

// Group returns group g, and whether it exists. It does not allocate.
func (v *View) Group(g GroupID) (GroupInfo, bool) {
	if g == DirectoryGroup {
		return v.Directory, v.Epoch > 0
	}
	if uint64(g) > uint64(len(v.Shards)) {
		return GroupInfo{}, false
	}
	return v.Shards[g-1].GroupInfo, true
}

// Replica returns the replica of that Raft server ID. It does not allocate.
func (v *View) Replica(id string) (GroupID, ReplicaInfo, bool) {
	return v.lookupReplica(v.byReplica, id)
}

// ReplicaAt returns the replica of that virtual address. It does not allocate.
func (v *View) ReplicaAt(addr string) (GroupID, ReplicaInfo, bool) {
	return v.lookupReplica(v.byAddress, addr)
}

func (v *View) lookupReplica(table map[string]replicaRef, key string) (GroupID, ReplicaInfo, bool) {
	p, there := table[key]
	if !there {
		return 0, ReplicaInfo{}, false
	}
	group, _ := v.Group(p.group)
	return p.group, *group.at(p.at), true
}

// indexReplicas rebuilds the look-up tables of replicas.
func (v *View) indexReplicas() {
	v.byReplica, v.byAddress = make(map[string]replicaRef), make(map[string]replicaRef)
	for g := range v.Groups() {
		group, _ := v.Group(g)
		at := 0
		for r := range group.All() {
			v.byReplica[r.ID] = replicaRef{g, at}
			v.byAddress[r.Address] = replicaRef{g, at}
			at++
		}
	}
}

// setReplicas replaces the replicas of group g, which must exist. Its read replicas stay.
func (v *View) setReplicas(g GroupID, replicas []ReplicaInfo) {
	group, _ := v.Group(g)
	v.setAllReplicas(g, replicas, group.ReadReplicas)
}

// setAllReplicas replaces the replicas and the read replicas of group g, which must exist.
func (v *View) setAllReplicas(g GroupID, replicas, readReplicas []ReplicaInfo) {
	if len(readReplicas) == 0 {
		readReplicas = nil // as after a snapshot
	}
	group := &v.Directory
	if g != DirectoryGroup {
		v.Shards = slices.Clone(v.Shards)
		group = &v.Shards[g-1].GroupInfo
	}
	group.Replicas = replicas
	group.ReadReplicas = readReplicas
	group.Changed = v.Epoch
	v.indexReplicas()
}

// Voters returns the number of voters of group g, without those that are leaving.
func (v *View) Voters(g GroupID) int {
	group, _ := v.Group(g)
	return voters(group.Replicas)
}

// voters counts the voters among replicas.
func voters(replicas []ReplicaInfo) int {
	n := 0
	for i := range replicas {
		if replicas[i].State == Voter {
			n++
		}
	}
	return n
}

// groupsFault returns what is wrong with the groups of v, or "". It states the invariants of groups:
// no sequence of commands may lead to a view for which it reports a fault.
func (v *View) groupsFault() string {
	if len(v.Shards) == 0 || len(v.Shards) > cloakroom.MaxShards {
		return fmt.Sprintf("shards: want 1 to %d", cloakroom.MaxShards)
	}
	for i := range v.Shards {
		if int(v.Shards[i].ID) != i {
			return "shards: want ids 0 to n-1"
		}
	}
	seen := make(map[string]bool)
	for g := range v.Groups() {
		group, _ := v.Group(g)
		if fault := v.groupFault(g, &group); fault != "" {
			return g.String() + ": " + fault
		}
		for r := range group.All() {
			if seen["id "+r.ID] || seen["at "+r.Address] {
				return "replicas: identities must be unique"
			}
			seen["id "+r.ID], seen["at "+r.Address] = true, true
		}
	}
	return ""
}

// groupFault returns what is wrong with one group of v, or "".
func (v *View) groupFault(id GroupID, g *GroupInfo) string {
	n := voters(g.Replicas)
	switch {
	case g.Generation == 0:
		return "the generation is missing"
	case g.Changed > v.Epoch:
		return "it changed after the view"
	case n == 0:
		return "no voter"
	case len(g.Replicas) > v.ReplicaLimit():
		return fmt.Sprintf("more than %d replicas", v.ReplicaLimit())
	}
	if fault := v.readReplicasFault(id, g); fault != "" {
		return fault
	}
	held := make(map[string]bool, len(g.Replicas)) // by node
	for r := range g.All() {
		if fault := r.fault(); fault != "" {
			return fault
		}
		if (r.Durable && id != DirectoryGroup || r.Kept) && !v.Features().ShardLogsOnDisk() {
			return "logs of shards do not outlive a life"
		}
		if _, there := v.Node(r.Node); !there {
			return "a replica on an unknown node"
		}
		if r.State == Leaving {
			continue
		}
		if held[r.Node] {
			return "two replicas on one node"
		}
		held[r.Node] = true
		if !v.LogSurvives(r) && (r.State != Voter || n > 1) {
			return "a replica of a life that is over"
		}
	}
	return ""
}

// fault returns what is wrong with r by itself, or "".
func (r *ReplicaInfo) fault() string {
	switch {
	case !cloakroom.ValidName(r.ID) || !cloakroom.ValidName(r.Address):
		return "malformed identity of a replica"
	case !cloakroom.ValidName(r.Node) || !validIncarnation(r.Incarnation):
		return "malformed node or life of a replica"
	case !slices.Contains([]ReplicaState{ReadOnly, Preparing, Voter, Leaving}, r.State):
		return "unknown state of a replica"
	}
	return ""
}

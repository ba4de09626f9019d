package placement

import (
	"math"
	"slices"

	"cloakroom/cluster/directory"
)

// A node adds a read replica up to the first mark of each pair, and drops one beyond the second. DESIGN.md explains
// them.
const (
	addUpToFill   = 0.6
	dropAboveFill = highWatermark

	addDownToDisk = 2048 << 20
	dropBelowDisk = 1536 << 20
)

// The reasons for which a node drops a read replica, or adds none. Operators read them after the node's name.
const (
	LowMemory     Reason = "it has too little free memory"
	LowDisk       Reason = "it has too little free disk space"
	ReplicaFailed Reason = "one of them has failed"
	DiskFailed    Reason = "its disk has failed"
	NodeLeaves    Reason = "it is being drained or stopped"
	Restoring     Reason = "the cluster is being restored"
	Loading       Reason = "it loads its replicas one after the other"
	SizeUnknown   Reason = "it waits for a shard's leader to answer"
	Registering   Reason = "it waits for the directory to list the next one"
)

// NodeRoom is what a node really has, in bytes.
type NodeRoom struct {
	Used     int64 // record memory
	Usable   int64 // the record memory that deposits may fill, see [Room]; 0 if there is no limit
	FreeDisk int64 // math.MaxInt64 if the shards are not on disk
}

// Free counts so many bytes of memory and disk as free.
func (r *NodeRoom) Free(bytes int64) {
	r.Used -= bytes
	if r.FreeDisk != math.MaxInt64 {
		r.FreeDisk += bytes
	}
}

// whyNotAdd returns "" if the node has room for a further read replica of that size.
func (r NodeRoom) whyNotAdd(size int64) Reason {
	switch {
	case r.Usable > 0 && float64(r.Used+2*size) > addUpToFill*float64(r.Usable):
		return LowMemory
	case r.FreeDisk < addDownToDisk+6*size:
		return LowDisk
	}
	return ""
}

// whyDrop returns "" if the node can keep all its read replicas. size is that of a shard.
func (r NodeRoom) whyDrop(size int64) Reason {
	switch {
	case r.Usable > 0 && float64(r.Used) > dropAboveFill*float64(r.Usable):
		return LowMemory
	case r.FreeDisk < dropBelowDisk+2*size:
		return LowDisk
	}
	return ""
}

// LocalReplica is a node's replica of a shard.
type LocalReplica struct {
	Group   directory.GroupID
	ID      string
	Bytes   int64 // its record memory; 0 unless it runs
	Read    bool  // it is a read replica
	Waiting bool  // it is a read replica that the node has not started yet
	Loading bool  // it is receiving its state, or is about to
	Failed  bool
	Last    bool // it is only in memory, and may be the last copy of a shard that is down
}

// LocalNode is what a node knows when it decides about its read replicas.
type LocalNode struct {
	Room        NodeRoom
	Replicas    []LocalReplica              // without those that are dropped or leaving
	Missing     []directory.GroupID         // the shards of which it has no replica, the preferred one first
	Sizes       map[directory.GroupID]int64 // the record memory of a shard, as far as its leader has told it
	OutOfMemory bool                        // a replica has failed for lack of memory
	Blocked     Reason                      // why it may add none, whatever its room; or ""
	Impatient   bool                        // it has waited long enough for the replicas that are loading
}

// IsLoading reports whether a replica of the node is loading.
func (n *LocalNode) IsLoading() bool {
	return slices.ContainsFunc(n.Replicas, func(r LocalReplica) bool { return r.Loading })
}

// ReadReplicaDrop is a read replica that its node gives up.
type ReadReplicaDrop struct {
	LocalReplica
	Why Reason
}

// ReadReplicaPlan is what a node does next about its read replicas.
type ReadReplicaPlan struct {
	Drop  []ReadReplicaDrop
	Pause bool                // after these drops, the node must add none for a while, for the reason Why
	Add   *LocalReplica       // the read replica to start; without an ID, the directory does not list it yet
	Ask   []directory.GroupID // the shards whose size is needed; the first that answers suffices
	Why   Reason              // why the node adds no further read replica now; "" if it adds one, or lacks none

	AwaitsLoading bool // the node may add the next one as soon as its replicas have loaded
}

// PlanReadReplicas decides which read replicas a node has room for. It drops as many as necessary at once, and adds one
// at a time. Dropping needs no input from another node.
func PlanReadReplicas(n *LocalNode) ReadReplicaPlan {
	room, shardSize := n.roomAfterLoading()
	if drops := n.drops(room, shardSize); len(drops) > 0 {
		return ReadReplicaPlan{Drop: drops, Pause: true, Why: drops[0].Why}
	}
	wanted := n.wanted()
	switch {
	case len(wanted) == 0:
		return ReadReplicaPlan{}
	case n.Blocked != "":
		return ReadReplicaPlan{Why: n.Blocked}
	case n.OutOfMemory:
		return ReadReplicaPlan{Why: LowMemory}
	case n.IsLoading() && !n.Impatient:
		return ReadReplicaPlan{AwaitsLoading: true, Why: Loading}
	}
	return n.planAddition(room, wanted)
}

// roomAfterLoading returns the room that is left once all replicas have their full size, and that size. Shards are
// about equally large.
func (n *LocalNode) roomAfterLoading() (room NodeRoom, shardSize int64) {
	for _, r := range n.Replicas {
		shardSize = max(shardSize, r.Bytes)
	}
	room = n.Room
	for _, r := range n.Replicas {
		if r.Loading {
			room.Free(r.Bytes - shardSize)
		}
	}
	return room, shardSize
}

// drops returns the read replicas that have failed, and as many others as it takes to make room.
func (n *LocalNode) drops(room NodeRoom, shardSize int64) (drops []ReadReplicaDrop) {
	for _, r := range slices.Backward(n.Replicas) {
		if !r.Read || r.Last {
			continue
		}
		why := room.whyDrop(shardSize)
		if n.OutOfMemory {
			why = LowMemory
		} else if why == "" && r.Failed {
			why = ReplicaFailed
		}
		if why == "" {
			continue
		}
		drops = append(drops, ReadReplicaDrop{LocalReplica: r, Why: why})
		if r.Loading {
			room.Free(shardSize)
		} else {
			room.Free(r.Bytes)
		}
	}
	return drops
}

// wanted returns the read replicas that the node could start. Those that the directory lists already come first.
func (n *LocalNode) wanted() (wanted []LocalReplica) {
	for _, r := range n.Replicas {
		if r.Waiting {
			wanted = append(wanted, r)
		}
	}
	for _, g := range n.Missing {
		wanted = append(wanted, LocalReplica{Group: g, Read: true})
	}
	return wanted
}

// planAddition decides about the first of the wanted replicas whose size is known.
func (n *LocalNode) planAddition(room NodeRoom, wanted []LocalReplica) ReadReplicaPlan {
	var groups []directory.GroupID
	for _, r := range wanted {
		groups = append(groups, r.Group)
	}
	for _, r := range wanted {
		size, known := n.Sizes[r.Group]
		if !known {
			continue
		}
		why := room.whyNotAdd(size)
		switch {
		case why == "":
			return ReadReplicaPlan{Add: &r}
		case r.Waiting:
			return ReadReplicaPlan{Drop: []ReadReplicaDrop{{LocalReplica: r, Why: why}}, Why: why}
		}
		return ReadReplicaPlan{Ask: groups, Why: why} // the shard may shrink
	}
	return ReadReplicaPlan{Ask: groups, Why: SizeUnknown}
}

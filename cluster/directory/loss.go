package directory

import (
	"fmt"
	"slices"

	"cloakroom"
)

// Seed names the copy from which the only voter of a new generation must build its state.
type Seed struct {
	Copy   string `json:"copy,omitempty"`   // Raft server ID of the copied replica; empty: the shard starts empty
	Backup string `json:"backup,omitempty"` // folder on the node's machine with the copy; empty: the data folder
}

// Loss records that a shard may have lost subjects. Until an operator accepts the loss, the shard does
// not report an unknown pseudonym as missing.
type Loss struct {
	Had  int `json:"had"`  // number of subjects at the last report
	Kept int `json:"kept"` // number of subjects in the copy that the shard recovered from
	// From and Until bound the writes that may be missing, in Unix milliseconds. From is 0 if it is unknown, or the shard
	// has lost everything. From level 10 on, they are set for a shard that was lost in memory, and not by a recovery or a restore.
	From  int64 `json:"from_ms,omitempty"`
	Until int64 `json:"until_ms,omitempty"`
}

// InMemory reports whether the shard was lost because all its nodes had stopped. It cannot tell below level 10.
func (l *Loss) InMemory() bool { return l.Until != 0 }

// ReviveGroup restarts a shard in a new generation with one voter. The proposer must first make sure
// that the old generation cannot continue.
type ReviveGroup struct {
	Group      GroupID     `json:"group"`
	Seen       uint64      `json:"seen"`       // see [AddReplica.Seen]
	Generation uint32      `json:"generation"` // above the shard's and the copy's
	Replica    ReplicaInfo `json:"replica"`    // a voter, in its node's current incarnation
	Seed       Seed        `json:"seed"`
	Loss       *Loss       `json:"loss,omitempty"` // nil: an earlier loss stays recorded
}

// Seeded records that the voter of a new generation has built its state. The seed may be deleted.
type Seeded struct {
	Group       GroupID `json:"group"`
	ID          string  `json:"id"`
	Incarnation string  `json:"life"` // the node's incarnation that built the state
}

// AcceptLoss clears a shard's [Loss], so that the shard reports unknown pseudonyms as missing again.
type AcceptLoss struct {
	Shard      cloakroom.ShardID `json:"shard"`
	Generation uint32            `json:"generation"` // the generation whose loss the operator saw
}

// maxBackupPath bounds [Seed.Backup].
const maxBackupPath = 4096

func reviveGroup(next *View, cmd *ReviveGroup) Result {
	r := cmd.Replica
	if fault := r.fault(); fault != "" {
		return invalid(fault)
	}
	group, there := next.Group(cmd.Group)
	n, _ := next.Node(r.Node)
	g, _, taken := next.Replica(r.ID)
	_, _, addressTaken := next.ReplicaAt(r.Address)
	switch {
	case cmd.Group == DirectoryGroup || r.State != Voter:
		return invalid("a shard goes on with a voter")
	case cmd.Seed.Copy != "" && !cloakroom.ValidName(cmd.Seed.Copy) || len(cmd.Seed.Backup) > maxBackupPath:
		return invalid("malformed seed")
	case !there:
		return notFound("no such group")
	case taken && g == cmd.Group && group.Generation == cmd.Generation:
		return already()
	case taken || addressTaken:
		return conflict("the identity is taken")
	case n.Incarnation != r.Incarnation || !n.Active():
		return conflict("another life of the node is registered")
	case cmd.Seen < group.Changed || cmd.Generation <= group.Generation:
		return conflict(fmt.Sprintf("%s changed at epoch %d", cmd.Group, group.Changed))
	}
	r.Durable, r.Kept = n.Boot > 0 && next.StoresOnDisk(cmd.Group), false
	next.setAllReplicas(cmd.Group, []ReplicaInfo{r}, nil)
	s := &next.Shards[cmd.Group-1]
	s.Generation, s.Seed = cmd.Generation, &cmd.Seed
	if cmd.Loss != nil {
		s.Loss = cmd.Loss
	}
	if next.Features().RewrapAfterRestart() {
		next.Keys.repeatRewrap(next.Epoch)
	}
	return Result{}
}

func seeded(next *View, cmd *Seeded) Result {
	group, at, there := next.findReplica(cmd.Group, cmd.ID)
	if !there || cmd.Group == DirectoryGroup || group.Replicas[at].State != Voter {
		return notFound("no such voter of " + cmd.Group.String())
	}
	if next.Shards[cmd.Group-1].Seed == nil {
		return already()
	}
	if n, _ := next.Node(group.Replicas[at].Node); n.Incarnation != cmd.Incarnation {
		return conflict("another life of the node is registered")
	}
	next.setReplicas(cmd.Group, group.Replicas) // sets Changed, so commands based on older views are refused
	next.Shards[cmd.Group-1].Seed = nil
	if next.Features().RewrapAfterRestart() { // until now, the node may have reported on its replica of the former generation
		next.Keys.repeatRewrap(next.Epoch)
	}
	return Result{}
}

func acceptLoss(next *View, cmd *AcceptLoss) Result {
	switch {
	case int(cmd.Shard) >= len(next.Shards):
		return notFound("no such shard")
	case next.Shards[cmd.Shard].Generation != cmd.Generation:
		return conflict("the shard has lost more since")
	case next.Shards[cmd.Shard].Loss == nil:
		return already()
	}
	next.Shards = slices.Clone(next.Shards)
	next.Shards[cmd.Shard].Loss = nil
	next.LossAccepted = next.MemoryOnly
	return Result{}
}

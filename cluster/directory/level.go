package directory

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"

	"cloakroom/internal/feature"
)

// Level is the newest cluster level that this program supports. A level is a set of rules for the
// directory and the shards. All nodes of a cluster switch to a level at the same log entry.
// Package feature lists what each level adds. See DESIGN.md.
const Level = feature.Newest

// Features tells which features the cluster's level has.
func (v *View) Features() feature.Level { return feature.Level(v.Settings.Level) }

// Continuous is the recovery mode in which shards keep their logs on disk.
const Continuous = "continuous"

// RaiseLevel switches the cluster to a higher level, from this command on. It cannot be undone.
type RaiseLevel struct {
	Level uint32 `json:"level"`
	// Incarnations lists, sorted, the incarnations that confirmed that they support the level.
	// The command is refused unless they equal [View.ActiveIncarnations].
	Incarnations []string `json:"lives"`
}

// KeepReplica records that the log of a shard's replica is now on its node's disk. The replicas become
// durable together, when the last voter is recorded. Otherwise a minority could survive a power cut,
// and the shard could neither continue nor be founded again.
type KeepReplica struct {
	Group       GroupID `json:"group"`
	ID          string  `json:"id"`
	Incarnation string  `json:"life"` // the node's incarnation that moved the log to disk
}

// ErrUnknownCommand means that a newer program wrote a command.
var ErrUnknownCommand = errors.New("this program does not know the command: upgrade it")

// ApplyKnown is [Machine.Apply] for a replica. From level 2 on, it returns
// [ErrUnknownCommand] for a command that this program refused but a newer one may have
// applied. The replica must then stop.
func (m *Machine) ApplyKnown(index uint64, data []byte) (Result, error) {
	result := m.Apply(index, data)
	if (result.Code == Malformed || result.Code == Invalid) && m.Load().Features().StopAtUnknown() && unknown(data) {
		return result, ErrUnknownCommand
	}
	return result, nil
}

// unknown reports whether a command has a format, JSON member or level that this program lacks. No user input can make this
// program write such a command, so no user can make all replicas stop with [ErrUnknownCommand].
func unknown(data []byte) bool {
	if len(data) == 0 {
		return false
	}
	var cmd Command
	body, into := data[1:], any(&cmd)
	if data[0] == debitFormat {
		_, _, body, _ = splitDebit(body)
		into = new(Debit)
	} else if data[0] != Format {
		return true
	}
	if json.Unmarshal(body, into) != nil {
		return false
	}
	strict := json.NewDecoder(bytes.NewReader(body))
	strict.DisallowUnknownFields()
	return strict.Decode(into) != nil || cmd.RaiseLevel != nil && cmd.RaiseLevel.Level > Level
}

func raiseLevel(next *View, cmd *RaiseLevel) Result {
	switch {
	case cmd.Level == next.Settings.Level:
		return already()
	case cmd.Level < next.Settings.Level:
		return conflict("the level never goes back")
	case cmd.Level > Level:
		return invalid("this program does not know the level")
	case !slices.Equal(cmd.Incarnations, next.ActiveIncarnations()):
		return conflict("another node has come since the nodes were asked")
	}
	hadTargets := next.Features().ApprovalTargets()
	next.Settings.Level = cmd.Level
	if !hadTargets && next.Features().ApprovalTargets() {
		next.addTargets()
	}
	return Result{}
}

// ActiveIncarnations returns the sorted incarnation IDs of all nodes that are [NodeInfo.Active].
func (v *View) ActiveIncarnations() []string {
	incarnations := []string{}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Active() {
			incarnations = append(incarnations, n.Incarnation)
		}
	}
	slices.Sort(incarnations)
	return incarnations
}

// StoresOnDisk reports whether the replicas of group g keep their logs on disk, on nodes that have a
// data folder.
func (v *View) StoresOnDisk(g GroupID) bool {
	return g == DirectoryGroup || v.Features().ShardLogsOnDisk() && v.Settings.RecoveryMode == Continuous
}

// NewReplicaDurable reports whether a new replica of g on a node is durable. That needs a node with a folder. The
// directory's replicas then always are; a shard's are if all its voters are.
func (v *View) NewReplicaDurable(g GroupID, node string) bool {
	if n, _ := v.Node(node); n.Boot == 0 {
		return false
	}
	if g == DirectoryGroup {
		return true
	}
	group, _ := v.Group(g)
	voterInMemory := func(r ReplicaInfo) bool { return r.State == Voter && !r.Durable }
	return v.StoresOnDisk(g) && !slices.ContainsFunc(group.Replicas, voterInMemory)
}

func keepReplica(next *View, cmd *KeepReplica) Result {
	group, at, there := next.findReplica(cmd.Group, cmd.ID)
	if !there {
		return notFound("no such replica of " + cmd.Group.String())
	}
	r := group.Replicas[at]
	n, _ := next.Node(r.Node)
	switch {
	case r.Durable, r.Kept:
		return already()
	case !next.StoresOnDisk(cmd.Group) || n.Boot == 0:
		return conflict("the logs of " + cmd.Group.String() + " are in memory")
	case cmd.Incarnation != r.Incarnation || cmd.Incarnation != n.Incarnation:
		return conflict("another life of the node is registered")
	}
	replicas := slices.Clone(group.Replicas)
	replicas[at].Kept = true
	if !slices.ContainsFunc(replicas, func(r ReplicaInfo) bool { return r.State == Voter && !r.Durable && !r.Kept }) {
		for i := range replicas {
			replicas[i].Durable, replicas[i].Kept = replicas[i].Durable || replicas[i].Kept, false
		}
	}
	next.setReplicas(cmd.Group, replicas)
	return Result{}
}

package directory

import (
	"bytes"
	"encoding/json"
	"errors"
	"slices"
)

// Level is the newest level that this program knows. A level is a set of rules of
// the directory and the shards. All nodes of a cluster go by one of them, and from
// the same entry of the log on. See DESIGN.md.
//
//	0  the first release
//	1  the logs of shards can be on disk; the directory hears how far each disk has come;
//	   a shard goes on from one copy, and its loss shows; the ledger keeps whole marks
//	2  a replica stops at a command that it does not know; docs/upgrade.md has the other rules
//
// Levels 0 and 1 are released and never change. Level 2 can grow until the next release.
const Level = 2

// Continuous is the recovery mode in which shards keep their logs on disk.
const Continuous = "continuous"

// RaiseLevel has the cluster go by the rules of a higher level from this command
// on. There is no way back.
type RaiseLevel struct {
	Level uint32 `json:"level"`
	// Lives are those of the nodes that said they know the level, in order. The
	// command is refused if another life is registered by now.
	Lives []string `json:"lives"`
}

// KeepReplica notes that the log of a shard's replica is on its node's disk from
// now on. The replicas become durable together, with the last voter: a shard of which
// some had outlived a power cut, and not a majority, could neither go on nor begin anew.
type KeepReplica struct {
	Group GroupID `json:"group"`
	ID    string  `json:"id"`
	Life  string  `json:"life"` // of the node, in which the log was brought there
}

// ErrUnknownCommand means that a newer program wrote a command.
var ErrUnknownCommand = errors.New("this program does not know the command: upgrade it")

// ApplyKnown is [Machine.Apply] for a replica. From level 2 on, it returns
// [ErrUnknownCommand] for a command that other replicas may have carried out while this
// one refused it. The replica must then stop.
func (m *Machine) ApplyKnown(index uint64, data []byte) (Result, error) {
	result := m.Apply(index, data)
	if (result.Code == Malformed || result.Code == Invalid) && m.Load().Settings.Level >= 2 && unknown(data) {
		return result, ErrUnknownCommand
	}
	return result, nil
}

// unknown reports whether a command has a format, member or level that this program lacks.
// No input can make this program write such a command, so none can stop all replicas.
func unknown(data []byte) bool {
	if len(data) == 0 {
		return false
	}
	var cmd Command
	body, into := data[1:], any(&cmd)
	if data[0] == claimFormat {
		_, _, body, _ = splitClaim(body)
		into = new(Claim)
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
	case !slices.Equal(cmd.Lives, next.LivesSeated()):
		return conflict("another node has come since the nodes were asked")
	}
	next.Settings.Level = cmd.Level
	return Result{}
}

// LivesSeated returns the lives of all nodes that take part, in order.
func (v *View) LivesSeated() []string {
	lives := []string{}
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Seated() {
			lives = append(lives, n.Life)
		}
	}
	slices.Sort(lives)
	return lives
}

// Keeps reports whether the replicas of a group have their logs on disk, on nodes
// with a folder.
func (v *View) Keeps(g GroupID) bool {
	return g == DirectoryGroup || v.Settings.Level >= 1 && v.Settings.RecoveryMode == Continuous
}

// durable reports whether a replica that is added to a group is durable: as all its
// voters are.
func (v *View) durable(g GroupID) bool {
	group, _ := v.Group(g)
	return g == DirectoryGroup || v.Keeps(g) && !slices.ContainsFunc(group.Replicas, func(r ReplicaInfo) bool { return r.State == Voter && !r.Durable })
}

func keepReplica(next *View, cmd *KeepReplica) Result {
	group, at, there := next.member(cmd.Group, cmd.ID)
	if !there {
		return notFound("no such replica of " + cmd.Group.String())
	}
	r := group.Replicas[at]
	n, _ := next.Node(r.Node)
	switch {
	case r.Durable, r.Kept:
		return already()
	case !next.Keeps(cmd.Group) || n.Boot == 0:
		return conflict("the logs of " + cmd.Group.String() + " are in memory")
	case cmd.Life != r.Life || cmd.Life != n.Life:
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

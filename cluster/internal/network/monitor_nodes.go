package network

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/wire"
	"cloakroom/internal/healthcode"
)

// State is a node's report about itself. It travels as JSON under these field names, so a new fact about
// a node is a new field here, which is zero in the report of the last release.
type State struct {
	Version  string // version of the node's program
	Level    uint32 // the highest cluster level that its program knows
	FreeDisk uint64 // free bytes in its folder; math.MaxUint64 if unknown
	// Memory is the record memory that deposits may still use on the node, and Limit is its total
	// record memory, in bytes. Both are 0 if unknown.
	Memory, Limit int64
	Reclaimable   int64 // record memory that compaction is about to free
	Warnings      []wire.Warning
	Usage         wire.Usage    // only States fills it; zero if unknown
	Machine       *wire.Machine // only States fills it; nil if unknown

	OldPrograms map[string]OldProgram `json:",omitempty"` // the other nodes that it has refused for their level; only States fills it

	// ReadyReadReplicas lists the shards whose read replica on the node has a lease. ReadReplicaBytes is the record
	// memory of all its read replicas. ReadReplicasReason says why it lacks others. Only States fills them.
	ReadyReadReplicas  []cloakroom.ShardID `json:",omitempty"`
	ReadReplicaBytes   int64               `json:",omitzero"`
	ReadReplicasReason string              `json:",omitzero"`

	Index local.IndexState `json:",omitzero"` // only States fills it

	RecentReads *uint64 `json:",omitempty"` // in the last minute; only States fills it; nil if unknown
	CaughtUp    bool    `json:",omitzero"`  // it has passed that readiness probe; only States fills it

	Upgrade   local.UpgradeState `json:",omitzero"` // only States fills it
	MayReload bool               `json:",omitzero"` // see [local.Config]; only States fills it
}

func (mo *Monitor) warnings() []wire.Warning {
	if fault := mo.groups.DiskFault(); fault != nil {
		return []wire.Warning{mo.diskWarning(fault)} // other warnings may advise a restart, and collecting them may block on the disk
	}
	list := slices.Concat(mo.failureWarnings(), mo.damageWarnings(), mo.speedWarnings())
	if mo.local.Config.Warnings == nil {
		return list
	}
	return append(list, mo.local.Config.Warnings()...)
}

// States returns the State of every active node that answers, by node name. It does not ask the nodes in skip.
func (mo *Monitor) States(ctx context.Context, skip ...string) map[string]State {
	ctx, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	return AskAll(mo.local.Directory(), func(node string) (State, bool) {
		if slices.Contains(skip, node) {
			return State{}, false
		}
		state, err := mo.report.Ask(ctx, node, struct{}{})
		return state, err == nil
	})
}

// ownReport answers the [Question] named "report".
func (mo *Monitor) ownReport(ctx context.Context, _ struct{}) (State, error) {
	state, _ := mo.State(ctx, mo.local.Name)
	state.Usage = mo.localUsage()
	state.Machine = mo.local.Config.OnMachine
	if mo.local.Config.Index != nil {
		state.Index = mo.local.Config.Index()
	}
	if mo.local.Config.RecentReads != nil {
		state.RecentReads = new(mo.local.Config.RecentReads())
	}
	state.CaughtUp = mo.local.Config.CaughtUp != nil && mo.local.Config.CaughtUp()
	if mo.local.Config.Upgrade != nil {
		state.Upgrade = mo.local.Config.Upgrade()
	}
	state.MayReload = mo.local.Config.MayReload
	state.OldPrograms = mo.oldPrograms.current(mo.local.Directory())
	if why := mo.groups.ReadReplicasReason.Load(); why != nil && mo.local.Directory().Settings.ReadReplicas {
		state.ReadReplicasReason = *why
	}
	for _, s := range mo.groups.AllShards() {
		m, bytes, _ := mo.groups.Size(s)
		if !mo.groups.IsReadReplica(s.Group, m) {
			continue
		}
		state.ReadReplicaBytes += bytes
		if mo.router.readsLocally(s) {
			state.ReadyReadReplicas = append(state.ReadyReadReplicas, s.ShardID)
		}
	}
	return state, nil
}

// Readiness asks a node why it refuses requests, and how much disk space it has left.
func (mo *Monitor) Readiness(ctx context.Context, node string) (refusal string, freeDisk uint64) {
	ready, _ := mo.askReady(ctx, node)
	ctx, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	if s, ok := mo.State(ctx, node); ok {
		return ready.Refusal, s.FreeDisk
	}
	return ready.Refusal, math.MaxUint64
}

// State returns the State of one node without its Usage, and false if the node does not answer.
func (mo *Monitor) State(ctx context.Context, node string) (s State, ok bool) {
	if node == mo.local.Name {
		reclaimable := mo.local.Config.Reclaimable() // first, so that room that is freed meanwhile is not missed
		free, limit := mo.local.Config.RecordMemory()
		return State{
			Version:     mo.local.Config.Version,
			Level:       directory.Level,
			FreeDisk:    mo.groups.FreeDisk(),
			Memory:      max(free-mo.tracker.Reserve(limit), 0),
			Limit:       limit,
			Reclaimable: reclaimable,
			Warnings:    mo.warnings(),
		}, true
	}
	if mo.local.Alone() {
		return s, false
	}
	var reply wire.StateReply
	if mo.net.Invoke(ctx, node, wire.State, (&wire.StateRequest{}).Append(nil), &reply) != nil {
		return s, false
	}
	s = State{Version: reply.Version, Level: reply.Level, FreeDisk: reply.FreeDisk, Warnings: reply.Warnings}
	s.Memory, s.Limit = mo.tracker.MemoryOf(node)
	return s, true
}

// ServeState returns this node's state to another node.
func (mo *Monitor) ServeState(body []byte) ([]byte, error) {
	var req wire.StateRequest
	if err := req.Decode(body); err != nil {
		return nil, err
	}
	return (&wire.StateReply{Level: directory.Level, FreeDisk: mo.groups.FreeDisk(), Version: mo.local.Config.Version, Warnings: mo.warnings()}).Append(nil), nil
}

// DecodeLevelReply decodes the result of a wire.Level call. The first release refuses that call,
// which counts as cluster level 0, so that a start can tell such a member from a silent one.
func DecodeLevelReply(body []byte, err error) (wire.LevelReply, error) {
	var reply wire.LevelReply
	switch {
	case err == nil:
		err = reply.Decode(body)
	case errors.Is(err, cloakroom.ErrMalformed), errors.Is(err, cloakroom.ErrDenied):
		return wire.LevelReply{Version: "the first release"}, nil
	}
	return reply, err
}

// diskWarning describes a fault of this node's disk.
func (mo *Monitor) diskWarning(fault error) wire.Warning {
	text := "the disk of %s has failed (%v)"
	if errors.Is(fault, fs.ErrNotExist) {
		text = "files in the folder of %s were deleted or moved (%v)"
	} else if errors.Is(fault, groups.ErrDiskFrozen) {
		text = "the disk of %s is frozen (%v)"
	}
	return wire.Warning{Kind: healthcode.DiskFailed.String(), Text: fmt.Sprintf(text, mo.local.Name, fault),
		Action: "keep the node running; `cloakroom health` says what to do"}
}

// damageWarnings names the first damaged replica that has not been replaced yet. The log names all of them.
func (mo *Monitor) damageWarnings() []wire.Warning {
	for _, s := range mo.groups.AllShards() {
		if d := s.Damage.Load(); d != nil && s.Member() == nil {
			if _, _, listed := mo.local.Directory().Replica(d.Replica); listed {
				return []wire.Warning{{Kind: healthcode.FileDamaged.String(), Text: fmt.Sprintf("%s cannot use its files of %s (%v)", mo.local.Name, s.ID, d.Err),
					Action: "check that disk; if no other node has the shard, run `cloakroom recover`"}}
			}
		}
	}
	return nil
}

// failureWarnings returns one warning if replicas of this node have failed.
func (mo *Monitor) failureWarnings() []wire.Warning {
	var failed []*groups.Group
	var reason error
	for id := range mo.local.Directory().Groups() {
		if g := mo.groups.Group(id); g != nil {
			if failure := g.Failure.Load(); failure != nil {
				failed, reason = append(failed, g), failure.Err
			}
		}
	}
	if len(failed) == 0 {
		return nil
	}
	which := failed[len(failed)-1].ID.String()
	if len(failed) > 1 {
		which += fmt.Sprintf(" and %d more", len(failed)-1)
	}
	text := fmt.Sprintf("%s has taken its replica of %s out of service (%v)", mo.local.Name, which, reason)
	action := "repair that; the node then starts the replica again within about a minute"
	if errors.Is(reason, cloakroom.ErrMemoryFull) {
		action = "raise memory.limit on that node, and restart it"
	}
	return []wire.Warning{{Kind: healthcode.ReplicaStopped.String(), Text: text, Action: action}}
}

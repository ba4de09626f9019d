package bootstrap

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/dirclient"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/internal/replicas"
	"cloakroom/cluster/wire"
)

// Recoverer restarts groups that have lost their majority. RECOVERY.md describes the procedure.
type Recoverer struct {
	local            *local.Node
	groups           *groups.Table
	net              *network.Network
	dirClient        *dirclient.Client
	replicas         *replicas.Manager
	directoryAnswers func() bool
	stops            *StopRecorder

	opened         time.Duration     // Config.Uptime at the start of this incarnation
	directoryTasks chan func() error // see runInDirectoryLoop
	refounded      atomic.Uint64     // number of shards that this node has restarted empty
	stranded       strandedClock

	// For recoverStuckRemovals: the tick of its last check and, for each shard that was stuck then, the directory epoch of the
	// shard's last change.
	stuckCheckedAt int64
	stuckAt        [cloakroom.MaxShards]uint64
}

// DirectoryTasks delivers the steps of a recovery that replace the local directory replica. The
// goroutine that manages that replica must receive and run them.
func (rc *Recoverer) DirectoryTasks() <-chan func() error { return rc.directoryTasks }

// runInDirectoryLoop runs do on the goroutine that manages the local directory replica, and returns
// its result.
func (rc *Recoverer) runInDirectoryLoop(ctx context.Context, do func() error) error {
	done := make(chan error, 1)
	select {
	case rc.directoryTasks <- func() error { err := do(); done <- err; return err }:
		return <-done
	case <-ctx.Done():
		return ctx.Err()
	case <-rc.local.Ctx.Done():
		return local.ErrClosing
	}
}

// Finding describes the remaining copies of a shard that cannot continue by itself.
type Finding struct {
	Shard  cloakroom.ShardID
	Had    int            // the last reported number of subjects
	Copy   wire.CopyReply // the newest copy; its Replica is empty if there is none
	Node   string         // the node that has the copy
	Backup string         // the backup folder that has the copy, or "" for the node's own
	Faults []string       // errors from folders that cannot be read

	votes     int      // number of available voters
	nonvoters []string // nodes that have answered, and have no voter
	led       bool
	read      []string // replicas whose copies were compared
}

// survey asks nodes for their copies of a shard. It fails unless each of them answers.
func (rc *Recoverer) survey(ctx context.Context, shard cloakroom.ShardID, nodes []string, dirState *directory.Machine) (f Finding, err error) {
	f.Shard = shard
	g := directory.ShardGroup(shard)
	for _, node := range nodes {
		var reply wire.CopyReply
		if node == rc.local.Name {
			reply, err = rc.replicas.LocalCopy(g, dirState)
		} else {
			err = rc.net.Invoke(ctx, node, wire.Copy, (&wire.CopyRequest{Group: uint32(g)}).Append(nil), &reply)
		}
		if err != nil {
			return f, cloakroom.Because(cloakroom.ErrUnavailable, fmt.Sprintf("%s cannot say what it has of %s: %v", node, g, err))
		}
		f.add(node, "", &reply)
		if !reply.Votes {
			f.nonvoters = append(f.nonvoters, node)
		}
		if f.led {
			break
		}
	}
	return f, nil
}

// add merges the reply from one node or backup into f.
func (f *Finding) add(node, backup string, reply *wire.CopyReply) {
	f.read = append(f.read, reply.Replica)
	if reply.Votes {
		f.votes++
	}
	if reply.Fault != "" {
		f.Faults = append(f.Faults, node+": "+reply.Fault)
	}
	f.led = f.led || reply.Led
	if replicas.Newer(reply, &f.Copy) {
		f.Copy, f.Node, f.Backup = *reply, node, backup
	}
}

// lacksMajority reports whether the shard has no leader and too few voters to elect one. A leader promotes a replica before it
// tells the directory, so a preparing replica counts as a voter unless it has said that it is none.
func (f *Finding) lacksMajority(view *directory.View) bool {
	voters := 0
	for _, r := range view.Shards[f.Shard].Replicas {
		if r.State != directory.Preparing || !view.LogSurvives(&r) || !slices.Contains(f.nonvoters, r.Node) {
			voters++
		}
	}
	return !f.led && f.votes <= voters/2
}

// votesOf counts the replicas of a shard that have a vote or may still have one, and returns
// those of them whose logs may still exist.
func votesOf(view *directory.View, s *directory.ShardInfo) (all int, living []directory.ReplicaInfo) {
	for _, r := range s.Replicas {
		if r.State == directory.Preparing {
			continue
		}
		all++
		if view.LogSurvives(&r) {
			living = append(living, r)
		}
	}
	return all, living
}

// activeNodesExcept returns the names of the active nodes that are not in except.
func activeNodesExcept(view *directory.View, except []string) (nodes []string) {
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Active() && !slices.Contains(except, n.Name) {
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}

// reviveCommand returns the command that starts a new generation of a shard on f.Node, from f's copy.
func (rc *Recoverer) reviveCommand(view *directory.View, f *Finding, loss *directory.Loss) (*directory.Command, error) {
	self, err := local.NewIdentity(rc.local.Config.Rand)
	if err != nil {
		return nil, err
	}
	node, _ := view.Node(f.Node)
	return &directory.Command{ReviveGroup: &directory.ReviveGroup{
		Group:      directory.ShardGroup(f.Shard),
		Seen:       view.Epoch,
		Generation: max(view.Shards[f.Shard].Generation, f.Copy.Generation) + 1,
		Replica:    directory.ReplicaInfo{ID: self.ID, Address: self.Addr, Node: node.Name, Incarnation: node.Incarnation, State: directory.Voter},
		Seed:       directory.Seed{Copy: f.Copy.Replica, Backup: f.Backup},
		Loss:       loss,
	}}, nil
}

// revive submits the reviveCommand.
func (rc *Recoverer) revive(ctx context.Context, view *directory.View, f *Finding, loss *directory.Loss) error {
	cmd, err := rc.reviveCommand(view, f, loss)
	if err != nil {
		return err
	}
	return rc.dirClient.OrderWithTimeout(ctx, cmd)
}

// subjectsBeforeLoss returns how many subjects a shard had, including those of an earlier loss that
// was not accepted.
func subjectsBeforeLoss(dirState *directory.Machine, s *directory.ShardInfo) int {
	count := dirState.LastCount(s.ID)
	if s.Loss != nil && s.Seed != nil {
		return max(count, s.Loss.Had)
	}
	if s.Loss != nil {
		count += max(s.Loss.Had-s.Loss.Kept, 0)
	}
	return count
}

// stateError returns a [cloakroom.ErrState] with a formatted reason.
func stateError(format string, args ...any) error {
	return cloakroom.Because(cloakroom.ErrState, fmt.Sprintf(format, args...))
}

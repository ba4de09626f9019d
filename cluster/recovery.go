package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

// recoverer restarts groups that have lost their majority. RECOVERY.md describes the procedure.
type recoverer struct {
	*groups
	tracker          *tracker
	net              *network
	router           *router
	monitor          *monitor
	dirClient        *dirClient
	replicas         *replicas
	directoryAnswers func() bool // reports whether the directory has a working majority

	opened         time.Duration     // Config.Uptime at the start of this incarnation
	directoryTasks chan func() error // see runInDirectoryLoop
	refounded      atomic.Uint64     // number of shards that this node has restarted empty

	// For recoverStuckRemovals: the tick of its last check, and the epoch at which each shard was
	// stuck then.
	stuckCheckedAt int64
	stuckAt        [cloakroom.MaxShards]uint64
}

// runInDirectoryLoop runs do on the goroutine that manages the local directory replica, and returns
// its result.
func (rc *recoverer) runInDirectoryLoop(ctx context.Context, do func() error) error {
	done := make(chan error, 1)
	select {
	case rc.directoryTasks <- func() error { err := do(); done <- err; return err }:
		return <-done
	case <-ctx.Done():
		return ctx.Err()
	case <-rc.ctx.Done():
		return errClosing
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

	votes int // number of available voters
	led   bool
	read  []string // replicas whose copies were compared
}

// survey asks nodes for their copies of a shard. It fails unless each of them answers.
func (rc *recoverer) survey(ctx context.Context, shard cloakroom.ShardID, nodes []string, dirState *directory.Machine) (f Finding, err error) {
	f.Shard = shard
	g := directory.ShardGroup(shard)
	for _, node := range nodes {
		var reply wire.CopyReply
		if node == rc.cfg.Node {
			reply, err = rc.replicas.localCopy(g, dirState)
		} else {
			err = rc.net.invoke(ctx, node, wire.Copy, (&wire.CopyRequest{Group: uint32(g)}).Append(nil), &reply)
		}
		if err != nil {
			return f, cloakroom.Because(cloakroom.ErrUnavailable, fmt.Sprintf("%s cannot say what it has of %s: %v", node, g, err))
		}
		if f.add(node, "", &reply); f.led {
			break
		}
	}
	return f, nil
}

// add merges the reply from one node or backup into f.
func (f *Finding) add(node, backup string, reply *wire.CopyReply) {
	if f.read = append(f.read, reply.Replica); reply.Votes {
		f.votes++
	}
	if reply.Fault != "" {
		f.Faults = append(f.Faults, node+": "+reply.Fault)
	}
	if f.led = f.led || reply.Led; newer(reply, &f.Copy) {
		f.Copy, f.Node, f.Backup = *reply, node, backup
	}
}

// lacksMajority reports whether the shard has no leader and too few voters to elect one.
func (f *Finding) lacksMajority(view *directory.View) bool {
	voters, _ := votesOf(view, &view.Shards[f.Shard])
	return !f.led && f.votes <= voters/2
}

// votesOf counts the replicas of a shard that have a vote or may still have one, and returns
// those of them whose logs may still exist.
func votesOf(view *directory.View, s *directory.ShardInfo) (all int, living []directory.ReplicaInfo) {
	for _, r := range s.Replicas {
		if r.State == directory.Preparing {
			continue
		}
		if all++; view.LogSurvives(&r) {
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
func (rc *recoverer) reviveCommand(view *directory.View, f *Finding, loss *directory.Loss) (*directory.Command, error) {
	self, err := newIdentity(rc.cfg.Rand)
	if err != nil {
		return nil, err
	}
	node, _ := view.Node(f.Node)
	return &directory.Command{ReviveGroup: &directory.ReviveGroup{
		Group: directory.ShardGroup(f.Shard), Seen: view.Epoch, Generation: max(view.Shards[f.Shard].Generation, f.Copy.Generation) + 1,
		Replica: directory.ReplicaInfo{ID: self.ID, Address: self.Addr, Node: node.Name, Incarnation: node.Incarnation, State: directory.Voter},
		Seed:    directory.Seed{Copy: f.Copy.Replica, Backup: f.Backup}, Loss: loss}}, nil
}

// revive submits the reviveCommand.
func (rc *recoverer) revive(ctx context.Context, view *directory.View, f *Finding, loss *directory.Loss) error {
	cmd, err := rc.reviveCommand(view, f, loss)
	if err != nil {
		return err
	}
	return rc.dirClient.orderWithTimeout(ctx, cmd)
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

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

// recoverer has groups go on that have lost their majority. RECOVERY.md says how.
type recoverer struct {
	*groups
	tracker          *tracker
	net              *network
	router           *router
	monitor          *monitor
	dirClient        *dirClient
	replicas         *replicas
	directoryAnswers func() bool // with a majority

	opened         time.Duration     // when this life began, by Config.Uptime
	directoryTasks chan func() error // see runInDirectoryLoop
	refounded      atomic.Uint64     // shards that this node began anew

	// Of unstick: the tick of its last look, and the epoch at which each shard was stuck then.
	stuckCheckedAt int64
	stuckAt        [cloakroom.MaxShards]uint64
}

// runInDirectoryLoop has the goroutine that looks after this node's replica of the directory do
// something.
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

// Finding is what is left of a shard that can't go on by itself.
type Finding struct {
	Shard  cloakroom.ShardID
	Had    int            // subjects, as last told
	Copy   wire.CopyReply // the newest; without a Replica there is none
	Node   string         // that has it
	Backup string         // the folder that has it; "": the node's own
	Faults []string       // of folders that can't be read

	votes int // of replicas that are there
	led   bool
	read  []string // replicas whose copies were compared
}

// survey asks nodes what they have of a shard. Each of them has to answer.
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

// add takes in what one place has.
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

// stands reports whether a shard has no leader and too few votes to elect one.
func (f *Finding) lacksMajority(view *directory.View) bool {
	voters, _ := votesOf(view, &view.Shards[f.Shard])
	return !f.led && f.votes <= voters/2
}

// votesOf counts the replicas of a shard that have a vote or may still have one, and returns
// those of them whose logs can be there.
func votesOf(view *directory.View, s *directory.ShardInfo) (all int, living []directory.ReplicaInfo) {
	for _, r := range s.Replicas {
		if r.State == directory.Preparing {
			continue
		}
		if all++; view.Lives(&r) {
			living = append(living, r)
		}
	}
	return all, living
}

// activeNodesExcept returns the nodes that take part, but for some.
func activeNodesExcept(view *directory.View, except []string) (nodes []string) {
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Seated() && !slices.Contains(except, n.Name) {
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}

// revival returns the command that has a shard go on from what was found, on f.Node.
func (rc *recoverer) reviveCommand(view *directory.View, f *Finding, loss *directory.Loss) (*directory.Command, error) {
	self, err := newIdentity(rc.cfg.Rand)
	if err != nil {
		return nil, err
	}
	node, _ := view.Node(f.Node)
	return &directory.Command{ReviveGroup: &directory.ReviveGroup{
		Group: directory.ShardGroup(f.Shard), Seen: view.Epoch, Generation: max(view.Shards[f.Shard].Generation, f.Copy.Generation) + 1,
		Replica: directory.ReplicaInfo{ID: self.ID, Address: self.Addr, Node: node.Name, Life: node.Life, State: directory.Voter},
		Seed:    directory.Seed{Copy: f.Copy.Replica, Backup: f.Backup}, Loss: loss}}, nil
}

// revive carries that command out.
func (rc *recoverer) revive(ctx context.Context, view *directory.View, f *Finding, loss *directory.Loss) error {
	cmd, err := rc.reviveCommand(view, f, loss)
	if err != nil {
		return err
	}
	return rc.dirClient.orderWithTimeout(ctx, cmd)
}

// had returns how many subjects a shard had, those of a loss that nobody accepted included.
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

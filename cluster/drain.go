package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/wire"
	"cloakroom/internal/topology"
	"cloakroom/internal/wait"
)

// DrainStatus is the progress of a node's drain, as this node sees it.
type DrainStatus struct {
	Draining    bool // a drain was requested
	LeadersOnly bool
	Replicas    int // replicas left on the node, not counting a non-voting replica of the directory
	Leads       int // groups that the node leads
	// Stuck lists the groups whose replica has no other node to go to.
	Stuck []string
	// Shortage and Remedy are set if other nodes could take some of those, but lack the room.
	Shortage placement.Shortage
	Remedy   placement.Remedy
	// Done means that every replica and leadership that can move has moved.
	Done bool
}

// Drain asks for a node's replicas and leaderships, or only its leaderships, to be moved to
// other nodes. With cancel it ends a drain. It returns once the directory has stored the
// request. The directory's leader does the work, and [Cluster.DrainStatus] reports the progress.
//
// It returns [cloakroom.ErrNotFound] for an unknown node, and [cloakroom.ErrConflict] for a
// pending or removed one, which holds nothing, or if [Cluster.CheckLoaderCanLeave] refuses.
func (c *Cluster) Drain(ctx context.Context, node string, leadersOnly, cancel bool) error {
	if !leadersOnly && !cancel {
		if err := c.CheckLoaderCanLeave(ctx, node); err != nil {
			return fmt.Errorf("drain %s: %w", node, err)
		}
	}
	return c.orderIfMajority(ctx, "drain "+node, &directory.Command{DrainNode: &directory.DrainNode{
		Name: node, LeadersOnly: leadersOnly, Cancel: cancel}})
}

// Remove ends a node's membership. Unless dead is set, the node must be empty, and it first
// finishes its requests. If dead is set, the node must not answer: a running node could not
// finish the requests in flight after its removal.
//
// It returns [cloakroom.ErrNotFound] for an unknown node. [cloakroom.ErrConflict] means that
// the node holds replicas, still runs, or is the last one; the message says which, and what to do.
func (c *Cluster) Remove(ctx context.Context, node string, dead bool) error {
	info, ok := c.Directory().Node(node)
	switch {
	case !ok:
		return fmt.Errorf("remove %s: no such node: %w", node, cloakroom.ErrNotFound)
	case dead && info.Active() && (node == c.local.Name || c.net.PingAddress(ctx, &info)):
		advice := "stop it first, or drain it and remove it without --dead"
		if safe, _ := c.CanStop(node); !safe || len(c.Lagging(ctx, node)) > 0 {
			advice = "the cluster cannot go on without it, so keep it running; `cloakroom nodes safe-to-stop " + node + "` says what is missing"
		}
		return fmt.Errorf("remove %s: %w", node, cloakroom.Because(cloakroom.ErrConflict, "it lives at "+info.Address+": "+advice))
	case !dead:
		if err := c.checkEmpty(ctx, node); err != nil {
			return fmt.Errorf("remove %s: %w", node, err)
		}
		if err := c.Retire(ctx, node); err != nil {
			return fmt.Errorf("remove %s: %w", node, err)
		}
	}
	cmd := &directory.Command{RemoveNode: &directory.RemoveNode{Name: node, Dead: dead}}
	var err error
	if node != c.local.Name {
		err = c.orderIfMajority(ctx, "remove "+node, cmd)
	} else if err = c.removeSelf(ctx, cmd); err != nil {
		err = fmt.Errorf("remove %s: %w", node, err)
	}
	if errors.Is(err, cloakroom.ErrConflict) && !dead && c.Directory().Holds(node) > 0 {
		return fmt.Errorf("remove %s: %w", node, cloakroom.Because(cloakroom.ErrConflict, c.whyNotEmpty(ctx, node)))
	}
	return err
}

// catchUpTimeout is how long a removal waits for this node's view. That of a drained node stands still for some seconds, while
// its replica of the directory is replaced.
const catchUpTimeout = 25 * time.Second

// checkEmpty refuses the removal of a running node that holds replicas, once this node's view is up to date. Otherwise the
// directory could be ahead of the view, and remove a node that [Cluster.Retire] has skipped.
func (c *Cluster) checkEmpty(ctx context.Context, node string) error {
	isEmpty := func() bool { return c.Directory().Holds(node) == 0 }
	if !c.Alive(node) || isEmpty() {
		return nil
	}
	if err := c.checkMajority(); err != nil {
		return err
	}
	if !wait.Until(ctx, catchUpTimeout, func() bool { return isEmpty() || c.CatchUp() }) {
		return cloakroom.Because(cloakroom.ErrUnavailable, "this node is behind the directory: ask another node")
	}
	if isEmpty() {
		return nil
	}
	return cloakroom.Because(cloakroom.ErrConflict, c.whyNotEmpty(ctx, node))
}

// whyNotEmpty says what to do about a node that cannot be removed, because it holds replicas.
func (c *Cluster) whyNotEmpty(ctx context.Context, name string) string {
	cluster := c.Topology()
	node := cluster.Node(name)
	node.Down = name != c.local.Name && !c.Ping(ctx, name)
	holds := fmt.Sprintf("the node holds %d replicas", c.Directory().Holds(name))
	switch needed := slices.Contains(topology.Assess(cluster, name).Start, name); {
	case cluster.Members() == 1:
		return "it is the last node of the cluster"
	case needed:
		return holds + ", and does not answer. Shards have no majority without it: start it. " +
			"`cloakroom health` says what to do if it is gone for good; do that before you remove it with --dead"
	case node.Down:
		return holds + ", and does not answer: start it, and drain it first; " +
			"if it is gone for good, run `cloakroom nodes remove " + name + " --dead`"
	case node.Drain == topology.DrainAll:
		return holds + ", because its drain has not finished: `cloakroom nodes drain " + name + "` waits for that, or says what is missing"
	}
	return holds + ": drain it first, with `cloakroom nodes drain " + name + "`"
}

// removeSelf applies cmd, which removes this node. It does not wait for the local view, because the
// leader stops sending its log to a removed node.
func (c *Cluster) removeSelf(ctx context.Context, cmd *directory.Command) error {
	if err := c.checkMajority(); err != nil {
		return err
	}
	result, err := c.dirClient.Change(ctx, cmd)
	// The leader disconnects a removed node, sometimes before its answer has left.
	if errors.Is(err, cloakroom.ErrOutcomeUnknown) && wait.Until(ctx, removalNoticeTimeout, c.Removed) {
		return nil
	}
	if err != nil {
		return err
	}
	return result.Err()
}

// removalNoticeTimeout is how long a node takes at most to learn that it was removed.
const removalNoticeTimeout = 5 * time.Second

// retireTimeout is how long a removal waits for a node to finish its requests. It fits into the 30 s of an operator's call.
const retireTimeout = 20 * time.Second

// Retire waits until an empty node has finished its callers' requests, and has handed its audit log over. It ignores most
// errors, because a stopped node has no callers. It does nothing for a node that holds replicas.
func (c *Cluster) Retire(ctx context.Context, node string) (err error) {
	info, _ := c.Directory().Node(node)
	if c.local.Alone() || !info.Active() || c.Directory().Holds(node) > 0 {
		return nil
	}
	if !info.Emptying() && !c.retiresUndrained(ctx, node) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, retireTimeout)
	defer cancel()
	if node == c.local.Name {
		err = c.serveRetire(ctx)
	} else {
		_, err = c.net.Ask(ctx, node, wire.Retire, nil)
	}
	if err != nil && (ctx.Err() != nil || errors.Is(err, cloakroom.ErrOverloaded)) {
		return cloakroom.Because(cloakroom.ErrOutcomeUnknown, "it is still sending its callers elsewhere (api.linger), and then leaves the cluster by itself")
	}
	return nil
}

// retiresUndrained reports whether Retire concerns a node that is empty without a drain. The node must answer, and
// the directory must be able to remove it afterwards.
func (c *Cluster) retiresUndrained(ctx context.Context, node string) bool {
	if !c.Alive(node) || c.checkMajority() != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	_, answers := c.net.Monitor.State(ctx, node)
	return answers
}

// serveRetire returns [cloakroom.ErrOverloaded] if this node still has callers when ctx ends.
func (c *Cluster) serveRetire(ctx context.Context) error {
	if retire := c.local.Config.Network.Retire; retire != nil && retire(ctx) != nil {
		return cloakroom.ErrOverloaded
	}
	return nil
}

// DrainStatus returns the progress of a node's drain.
func (c *Cluster) DrainStatus(node string) (DrainStatus, error) {
	view := c.Directory()
	info, ok := view.Node(node)
	if !ok {
		return DrainStatus{}, fmt.Errorf("status of %s: no such node: %w", node, cloakroom.ErrNotFound)
	}
	s := DrainStatus{Draining: info.State == directory.Draining, LeadersOnly: info.LeadersOnly, Replicas: view.Holds(node)}
	cluster := c.net.Monitor.Topology(view)
	if info.Emptying() {
		if shortage, remedy := c.shortageIn(c.local.Ctx, view); shortage.Without == "" && len(shortage.Undrained[node]) > 0 {
			s.Shortage, s.Remedy = shortage, remedy()
		}
		for _, g := range s.Shortage.Undrained[node] {
			cluster.Groups[g].NoRoom = len(s.Shortage.Compacting) == 0 // otherwise it may fit in a moment
		}
	}
	a := topology.Assess(cluster, node)
	s.Leads = len(a.Leads)
	if info.Emptying() {
		for _, g := range a.Unplaced {
			s.Stuck = append(s.Stuck, g.String())
		}
	}
	movedWhatCanMove := s.Replicas == len(s.Stuck) && !c.cleanupPending(node)
	replicasDone := s.LeadersOnly || movedWhatCanMove
	s.Done = s.Draining && len(a.MovableLeads) == 0 && replicasDone
	return s, nil
}

// Rebalancing reports whether a replica is moving to another node, or is about to.
func (c *Cluster) Rebalancing(ctx context.Context) bool { return c.reconciler.Rebalancing(ctx) }

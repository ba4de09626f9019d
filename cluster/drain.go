package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/network"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/wire"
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
// pending or removed one, which holds nothing.
func (c *Cluster) Drain(ctx context.Context, node string, leadersOnly, cancel bool) error {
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
		advice := "stop it first, or drain it and remove it without dead"
		if safe, _ := c.CanStop(node); !safe || len(c.Lagging(ctx, node)) > 0 {
			advice = "the cluster cannot go on without it, so keep it running; `cloakroom nodes safe-to-stop " + node + "` says what is missing"
		}
		return fmt.Errorf("remove %s: %w", node, cloakroom.Because(cloakroom.ErrConflict, "it lives at "+info.Address+": "+advice))
	case !dead:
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
	if left := c.Directory().Holds(node); errors.Is(err, cloakroom.ErrConflict) && left > 0 && info.Emptying() && c.Alive(node) {
		return fmt.Errorf("remove %s: %w", node, cloakroom.Because(cloakroom.ErrConflict, fmt.Sprintf(
			"the node holds %d replicas, because its drain has not finished: `cloakroom nodes drain %s` waits for that, or says what is missing", left, node)))
	}
	return err
}

// removeSelf applies cmd, which removes this node. It does not wait for the local view, because the
// leader stops sending its log to a removed node.
func (c *Cluster) removeSelf(ctx context.Context, cmd *directory.Command) error {
	if err := c.checkMajority(); err != nil {
		return err
	}
	result, err := c.dirClient.Change(ctx, cmd)
	if err != nil {
		return err
	}
	return result.Err()
}

// retireTimeout is how long a removal waits for a node to finish its requests. It fits into the 30 s of an operator's call.
const retireTimeout = 20 * time.Second

// Retire waits until a drained node has finished its callers' requests. It ignores most
// errors: a stopped node has no callers, and the first release does not know the RPC. It does nothing
// for a node that is not drained.
func (c *Cluster) Retire(ctx context.Context, node string) (err error) {
	if info, _ := c.Directory().Node(node); c.local.Alone() || !info.Active() || !info.Emptying() || c.Directory().Holds(node) > 0 {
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
	relievable := 0
	for g, leader := range c.net.Monitor.Leaders(view) {
		if leader == node {
			s.Leads++
			if c.canMoveLead(view, g, node) {
				relievable++
			}
		}
	}
	if info.Emptying() {
		if shortage, remedy := c.shortageIn(c.local.Ctx, view); shortage.Without == "" && len(shortage.Undrained[node]) > 0 {
			s.Shortage, s.Remedy = shortage, remedy()
		}
		noRoom := s.Shortage.Undrained[node]
		if len(s.Shortage.Compacting) > 0 {
			noRoom = nil // they may fit in a moment
		}
		s.Stuck = c.stuckGroups(view, node, noRoom)
	}
	s.Done = s.Draining && relievable == 0 && (s.LeadersOnly || s.Replicas == len(s.Stuck) && !c.cleanupPending(node))
	return s, nil
}

// canMoveLead reports whether a node other than node could lead g.
func (c *Cluster) canMoveLead(view *directory.View, g directory.GroupID, node string) bool {
	group, _ := view.Group(g)
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if n, ok := view.Node(r.Node); ok && r.Node != node && r.State == directory.Voter && view.LogSurvives(r) &&
			n.State == directory.Member && c.net.Tracker.IsAlive(&n) {
			return true
		}
	}
	return false
}

// stuckGroups lists the groups whose replica on node has nowhere to go, because every other
// node already has one, is being drained, or is silent. It includes the groups in noRoom.
func (c *Cluster) stuckGroups(view *directory.View, node string, noRoom []directory.GroupID) (groups []string) {
	for g := range view.Groups() {
		group, _ := view.Group(g)
		keeps, elsewhere, candidates := false, 0, 0
		held := make(map[string]bool)
		for i := range group.Replicas {
			r := &group.Replicas[i]
			n, _ := view.Node(r.Node)
			switch {
			case r.State == directory.Leaving:
			case r.Node == node:
				keeps = g != directory.DirectoryGroup || r.State == directory.Voter
			case !n.Emptying():
				elsewhere++
			}
			held[r.Node] = held[r.Node] || r.State != directory.Leaving
		}
		for i := range view.Nodes {
			if n := &view.Nodes[i]; n.Active() && !n.Emptying() && !held[n.Name] && c.net.Tracker.IsAlive(n) {
				candidates++
			}
		}
		if keeps && (elsewhere+candidates < view.Wanted() || slices.Contains(noRoom, g)) {
			groups = append(groups, g.String())
		}
	}
	return groups
}

// Blocker is one reason why a node cannot stop now.
type Blocker struct {
	Group  string // name of the group that needs the node; "" if the reason concerns the whole cluster
	Reason string // what to wait for or to do
}

func (b Blocker) String() string {
	if b.Group == "" {
		return b.Reason
	}
	return b.Group + ": " + b.Reason
}

// CanStop reports whether every group with a voter on node has a majority of other voters
// that this node heard recently, and if not, why. The answer holds for this moment only:
// stopping two nodes together can still stop groups.
func (c *Cluster) CanStop(node string) (safe bool, blockers []Blocker) {
	view := c.Directory()
	info, ok := view.Node(node)
	if !ok || !info.Active() {
		return ok, nil // the node runs no replicas
	}
	if c.local.Alone() {
		return false, []Blocker{{Reason: "it is the only node: stopping it stops the service"}}
	}
	for g := range view.Groups() {
		if reason := c.stopBlocker(view, g, node); reason != "" {
			blockers = append(blockers, Blocker{g.String(), reason})
		}
	}
	return len(blockers) == 0, blockers
}

// Lagging returns a blocker for each group that would stall without node although enough voters
// answer, because some of them lag, for example on a full disk.
func (c *Cluster) Lagging(ctx context.Context, node string) (blockers []Blocker) {
	view := c.Directory()
	if c.local.Alone() || c.groups.Shards.Load() == nil {
		return nil // alone, or not started
	}
	found := make([]string, 1+len(view.Shards))
	var asking sync.WaitGroup
	places := make(chan struct{}, 16)
	for g := range view.Groups() {
		places <- struct{}{}
		asking.Go(func() { // ends when its RPCs time out
			found[g] = c.behindReason(ctx, view, g, node)
			<-places
		})
	}
	asking.Wait()
	for g, reason := range found {
		if reason != "" {
			blockers = append(blockers, Blocker{directory.GroupID(g).String(), reason})
		}
	}
	return blockers
}

func (c *Cluster) behindReason(ctx context.Context, view *directory.View, g directory.GroupID, node string) string {
	group, _ := view.Group(g)
	known, voters, here := uint64(0), 0, false
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if r.State == directory.Preparing {
			continue
		}
		voters++
		here = here || r.Node == node && view.LogSurvives(r)
		if p, err := c.net.Router.ProgressOf(ctx, g, r); err == nil {
			known = max(known, p.Commit)
		}
	}
	if !here {
		return ""
	}
	ready, late := 0, ""
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if r.State == directory.Preparing || r.Node == node {
			continue
		}
		switch p, err := c.net.Router.ProgressOf(ctx, g, r); { // asked after known was read, so a healthy log has that index
		case err == nil && p.Last+network.MaxLag >= known:
			ready++
		default: // includes a replica that is still loading its log, or whose node is stopping
			late = r.Node
		}
	}
	if late == "" || ready > voters/2 {
		return ""
	}
	return "the replica on " + late + " has not kept up or is out of service: if that lasts, `cloakroom health` says what to do"
}

// Repairing reports whether a group is being repaired: it has too few live voters, and an
// available node has no vote in it yet. Groups that have lost their majority do not count.
func (c *Cluster) Repairing() bool {
	view := c.Directory()
	for g := range view.Groups() {
		group, _ := view.Group(g)
		voters, votes := 0, map[string]bool{}
		for i := range group.Replicas {
			r := &group.Replicas[i]
			n, _ := view.Node(r.Node)
			if r.State == directory.Preparing {
				continue
			}
			voters++
			if view.LogSurvives(r) && c.net.Tracker.IsAlive(&n) {
				votes[r.Node] = true
			}
		}
		if len(votes) >= view.Wanted() || len(votes) <= voters/2 || placement.AwaitsThirdNode(view, g) {
			continue
		}
		for i := range view.Nodes {
			if n := &view.Nodes[i]; n.Active() && !n.Emptying() && !votes[n.Name] && c.net.Tracker.IsAlive(n) {
				return true
			}
		}
	}
	return false
}

// stopBlocker returns the reason why group g could not continue without node, or "".
func (c *Cluster) stopBlocker(view *directory.View, g directory.GroupID, node string) string {
	group, _ := view.Group(g)
	voters, others, here, coming := 0, 0, false, 0
	for i := range group.Replicas {
		r := &group.Replicas[i]
		n, _ := view.Node(r.Node)
		switch {
		case r.State == directory.Preparing:
			if g != directory.DirectoryGroup {
				coming++
			}
			continue
		case r.Node == node && view.LogSurvives(r):
			here = true
		case r.State == directory.Voter && view.LogSurvives(r) && c.net.Tracker.IsAlive(&n):
			others++
		}
		voters++ // a leaving voter counts until it is dropped
	}
	switch {
	case !here || others > voters/2:
		return ""
	case others+1 <= voters/2:
		return "it has lost its majority, and the only copy is there: start the others, or go on from it with 'cloakroom recover'"
	case placement.AwaitsThirdNode(view, g):
		return "the only voter is there until a third node joins: add a node"
	case voters == 1 && coming == 0 && view.Settings.Replication > 1:
		return "the only replica is there: add nodes"
	case voters == 1 && coming == 0:
		return "the only replica is there: add nodes, or drain it first"
	case coming > 0:
		return fmt.Sprintf("%d of %d voters would be left, another is catching up: wait", others, voters)
	}
	return fmt.Sprintf("%d of %d voters would be left, and %d are needed: start the others first, or add nodes", others, voters, voters/2+1)
}

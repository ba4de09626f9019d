package cluster

import (
	"context"
	"math"
	"slices"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/lease"
	"cloakroom/cluster/wire"
)

// refound begins a shard anew, empty, whose voters' lives are all over, if this
// node leads the directory: their logs were in memory, so what it held is gone
// for certain. While one of them may still live nothing is done: a partition
// must not cost anybody what a majority has. A shard on disk waits for an operator, who may
// have a copy. It returns when to look again.
func (c *Cluster) refound(ctx context.Context) time.Duration {
	m, term := c.desk.lead()
	if m == nil || c.net == nil {
		return whenever
	}
	view := c.Directory()
	c.unstick(ctx, view)
	asking, cancel := context.WithTimeout(ctx, askTime) // all of them: the directory waits meanwhile
	defer cancel()
	for i := range view.Shards {
		g := directory.ShardGroup(view.Shards[i].ID)
		onDisk := slices.ContainsFunc(view.Shards[i].Replicas, func(r directory.ReplicaInfo) bool { return r.Durable })
		if onDisk || !view.Lost(g) || c.mayServe(m, term, view, g) || c.mayVote(asking, view, g) {
			continue
		}
		node, there := c.leastLoaded(view)
		if !there {
			return whenever
		}
		if err := c.refoundOn(ctx, m, view, &view.Shards[i], node); err != nil {
			c.trouble(&c.desk.group, "lost shard not founded anew", err)
			return whenever
		}
		return atOnce
	}
	return whenever
}

// mayServe reports whether a node that was removed as dead may still live, cut
// off, and answer for a lost group: until the lease of its view is over, as far as
// m, the leading replica of the directory, knows.
func (c *Cluster) mayServe(m *member, term uint64, view *directory.View, g directory.GroupID) bool {
	now := c.uptime()
	young := m.table.Young(term, now, c.viewLength()) > now
	leased := m.table.Before(math.MaxUint64, now, nil)
	info, _ := view.Group(g)
	return slices.ContainsFunc(info.Replicas, func(r directory.ReplicaInfo) bool {
		if n, there := view.Node(r.Node); there && n.Seated() {
			return false // its next life has come, and knows that this one is over
		}
		return young || slices.ContainsFunc(leased, func(s lease.Standing) bool { return s.Replica == r.Life })
	})
}

// Refounded counts the shards that this node, leading the directory, had begin
// anew because all that had their content were gone.
func (c *Cluster) Refounded() uint64 { return c.refounded.Load() }

// refoundOn begins a shard anew on a node.
func (c *Cluster) refoundOn(ctx context.Context, m *member, view *directory.View, s *directory.ShardInfo, node *directory.NodeInfo) error {
	cmd, err := c.revival(view, &Finding{Shard: s.ID, Node: node.Name}, &directory.Loss{Had: had(m.ledger, s)})
	if err != nil {
		return err
	}
	if r := cmd.ReviveGroup; view.Settings.Level == 0 {
		cmd = &directory.Command{RefoundGroup: &directory.RefoundGroup{Group: r.Group, Seen: r.Seen, Replica: r.Replica}}
	}
	if err := c.step(ctx, cmd); err != nil {
		return err
	}
	c.refounded.Add(1)
	c.cfg.Logger.Error("all voters of a shard are gone, and what it held with them: it begins anew, empty",
		"group", directory.ShardGroup(s.ID).String(), "generation", s.Generation+1, "node", node.Name)
	if c.cfg.Refounded != nil {
		c.cfg.Refounded(s.ID, s.Generation+1)
	}
	return nil
}

// mayVote reports whether a replica of a lost group that the directory has as
// preparing may have got a vote before its leader could say so, or does not
// answer: then it may have what the others lost.
func (c *Cluster) mayVote(ctx context.Context, view *directory.View, g directory.GroupID) bool {
	info, _ := view.Group(g)
	return slices.ContainsFunc(info.Replicas, func(r directory.ReplicaInfo) bool {
		if r.State != directory.Preparing || !view.Lives(&r) {
			return false
		}
		req := wire.ProgressRequest{Group: uint32(g), Replica: r.ID}
		if r.Node == c.cfg.Node {
			return c.progressHere(&req).Voter
		}
		node, _ := view.Node(r.Node)
		if !c.there(&node) {
			return true // no time is lost on who is silent
		}
		var reply wire.ProgressReply
		err := c.net.ask(ctx, r.Node, wire.Progress, req.Append(nil), &reply)
		return err != nil || reply.Voter
	})
}

// leastLoaded returns the node with the fewest replicas of those that are
// there, the first by name of several.
func (c *Cluster) leastLoaded(view *directory.View) (best *directory.NodeInfo, there bool) {
	load := make(map[string]int)
	for g := range view.Groups() {
		info, _ := view.Group(g)
		for i := range info.Replicas {
			if r := &info.Replicas[i]; r.State != directory.Leaving && view.Lives(r) {
				load[r.Node]++
			}
		}
	}
	for i := range view.Nodes {
		n := &view.Nodes[i]
		if n.Seated() && !n.Emptying() && c.there(n) && (best == nil || load[n.Name] < load[best.Name]) {
			best = n
		}
	}
	return best, best != nil
}

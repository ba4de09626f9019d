package cluster

import (
	"context"

	"cloakroom/cluster/directory"
)

// Lags returns a reason why the others cannot rely on this node yet, or "" if it has
// caught up. A node answers requests before that, because it can forward them.
func (c *Cluster) Lags(ctx context.Context) string {
	if c.alone() {
		return ""
	}
	view := c.Directory()
	for g := range view.Groups() {
		if reason := c.lagReason(ctx, view, g); reason != "" {
			return g.String() + ": " + reason
		}
	}
	return ""
}

// lagReason is Lags for one group.
func (c *Cluster) lagReason(ctx context.Context, view *directory.View, g directory.GroupID) string {
	group, _ := view.Group(g)
	var own *directory.ReplicaInfo
	var heard []*directory.ReplicaInfo
	voters, living := 0, 0
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if r.Node == c.cfg.Node && view.LogSurvives(r) {
			own = r
		}
		if r.State == directory.Preparing {
			continue
		}
		voters++
		if n, _ := view.Node(r.Node); view.LogSurvives(r) {
			living++
			if c.isAlive(&n) {
				heard = append(heard, r)
			}
		}
	}
	self, _ := view.Node(c.cfg.Node)
	switch noMajority := len(heard) <= voters/2; {
	case noMajority && g == directory.DirectoryGroup:
		return "this node has not heard a majority"
	case noMajority:
		return "" // waiting does not help, and the other shards need this node
	case own == nil && living < view.Wanted() && !self.Emptying():
		return "a replica is still to be made"
	case own == nil || own.State == directory.Leaving:
		return ""
	case own.State == directory.Preparing && g == directory.DirectoryGroup && living >= view.Wanted():
		return "" // every node has a replica of the directory, but only some vote
	case own.State == directory.Preparing:
		return "the replica here has no vote yet"
	}
	commit, answers := uint64(0), 0
	for _, r := range heard {
		if p, err := c.progressOf(ctx, g, r); err == nil {
			commit, answers = max(commit, p.Commit), answers+1
		}
	}
	if p, err := c.progressOf(ctx, g, own); err != nil || answers <= voters/2 || p.Last+maxLag < commit {
		return "the replica here is behind"
	}
	return ""
}

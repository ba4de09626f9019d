package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/command"
	"cloakroom/cluster/directory"
)

// reachPatience is how long a node that starts waits for a shard without a
// majority: others may be starting too.
const reachPatience = 20 * time.Second

// reachLook is how often it looks meanwhile whether waiting can help.
const reachLook = 4 * time.Second

// waitsForOperator reports whether a shard on disk has lost too many logs. One in memory may
// yet begin anew by itself.
func (c *Cluster) waitsForOperator(view *directory.View, s *shard) bool {
	return view.Keeps(s.id) && c.beyondElection(view, &view.Shards[s.shard])
}

// reachAll returns when every shard has a leader that answers, or can't have
// one: too many of its voters are gone. Such a shard must not keep the node from
// answering for all others.
func (c *Cluster) reachAll(ctx context.Context, shards []*shard) error {
	for begun := c.uptime(); ; {
		soon, cancel := context.WithTimeout(ctx, reachLook)
		silent, err := c.reach(soon, shards)
		final := soon.Err() == nil || ctx.Err() != nil
		cancel()
		if err == nil || final {
			return err
		}
		view := c.Directory()
		if slices.ContainsFunc(silent, func(s *shard) bool {
			status, _ := c.groupStatus(&s.group, nil)
			return !c.waitsForOperator(view, s) && (status.Majority || c.uptime()-begun < reachPatience)
		}) {
			continue
		}
		for _, s := range silent {
			c.cfg.Logger.Error("shard without a majority: this node answers for the others, and for this one once it has a leader",
				"group", s.id.String(), "copies on", strings.Join(c.copies(s.id), ", "))
		}
		return nil
	}
}

// copies returns the nodes that are there and hold a replica of a group.
func (c *Cluster) copies(g directory.GroupID) (nodes []string) {
	view := c.Directory()
	group, _ := view.Group(g)
	for i := range group.Replicas {
		r := &group.Replicas[i]
		if n, _ := view.Node(r.Node); r.State == directory.Voter && view.Lives(r) && c.there(&n) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

// reach asks the leader of every shard for an answer. It returns those that
// had none when ctx ended.
func (c *Cluster) reach(ctx context.Context, shards []*shard) (silent []*shard, err error) {
	parts := make([]Part, len(shards))
	for i, s := range shards {
		parts[i].Shard = s.shard
	}
	r := c.reads.get()
	defer c.reads.put(r)
	r.begin(c, &shards, cloakroom.Linearizable, parts, &command.Records{})
	r.everywhere(ctx)
	for i := range parts {
		if parts[i].Err != nil {
			silent, err = append(silent, shards[i]), errors.Join(err, parts[i].Err)
		}
	}
	return silent, err
}

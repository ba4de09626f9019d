package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
)

// Recovery is an order to go on from what is left.
type Recovery struct {
	Gone []string // nodes that will not come back
	// Directory and Shards are the two folders of a backup, as in [Disk]; "": there is none.
	Directory, Shards string
}

// Plan is what a recovery would do.
type Plan struct {
	// Alone: the directory has lost its majority, and goes on from one copy on this node.
	// That knows nothing of what happened after Newest; zero: it does not say when.
	Alone    bool
	Newest   time.Time
	Schema   uint32    // epoch that the directory knows
	Shards   []Finding // those that can't go on by themselves
	Warnings []string  // about the directory

	order  Recovery
	ledger *directory.Machine // of the directory that goes on
	index  uint64             // of its last entry, if it goes on alone
	view   *directory.View    // by which it was made
}

// PlanRecovery finds out what is left, and changes nothing. It refuses while a node that is
// said to be gone answers, or one that does not answer is not said to be.
func (c *Cluster) PlanRecovery(ctx context.Context, order Recovery) (*Plan, error) {
	if c.cfg.Disk == nil {
		return nil, refusal("this node keeps nothing on disk")
	}
	p := &Plan{order: order}
	if err := c.planDirectory(p); err != nil {
		return nil, err
	}
	p.view = p.ledger.Load()
	if p.Schema = p.view.Schema.Epoch; !p.Alone && p.view.Settings.Level == 0 {
		return nil, ErrLevelFirst
	}
	if err := c.checkGone(ctx, p); err != nil {
		return nil, err
	}
	for i := range p.view.Shards {
		if err := c.planShard(ctx, p, &p.view.Shards[i]); err != nil {
			return nil, err
		}
	}
	if len(p.Shards) == 0 && !p.Alone {
		return nil, refusal("there is nothing to recover: the directory and every shard have a majority. 'cloakroom nodes remove --dead' takes out a node that is gone")
	}
	return p, nil
}

// leadLooks is for how many seconds a replica may go on naming a leader without a majority.
const leadLooks = 5

// planShard adds a shard to the plan, unless it works: then no copy may take its place.
func (c *Cluster) planShard(ctx context.Context, p *Plan, s *directory.ShardInfo) error {
	nodes := seatedBut(p.view, p.order.Gone)
	if p.Alone {
		nodes = []string{c.cfg.Node}
	}
	f, err := c.survey(ctx, s.ID, nodes, p.ledger)
	voters, _ := votesOf(p.view, s)
	for look := 0; err == nil && f.led && p.Alone && voters > 1 && look < leadLooks; look++ {
		if err = c.rest(ctx, nil, time.Second); err == nil {
			f, err = c.survey(ctx, s.ID, nodes, p.ledger)
		}
	}
	if err != nil || f.led || !p.Alone && !f.stands(p.view) {
		return err
	}
	if p.order.Shards != "" {
		kept, err := c.bestIn(p.order.Shards, directory.ShardGroup(s.ID), "", p.ledger)
		if err != nil {
			return refusal("the backup cannot be read: %v", err)
		}
		f.add(c.cfg.Node, p.order.Shards, &kept)
	}
	f.Had = had(p.ledger, s)
	p.Shards = append(p.Shards, f)
	return nil
}

// checkGone asks at the address of every other node, and holds the answers against the order.
func (c *Cluster) checkGone(ctx context.Context, p *Plan) error {
	for _, name := range p.order.Gone {
		if _, there := p.view.Node(name); !there || name == c.cfg.Node {
			return refusal("%s is no other node of this cluster", name)
		}
	}
	faults := make([]string, len(p.view.Nodes))
	var asked sync.WaitGroup
	for i := range p.view.Nodes {
		n := &p.view.Nodes[i]
		if n.Name == c.cfg.Node || !n.Seated() {
			continue
		}
		asked.Go(func() { // ends with its pings
			switch answers, gone := c.listens(ctx, n), slices.Contains(p.order.Gone, n.Name); {
			case answers && p.Alone:
				faults[i] = fmt.Sprintf("%s answers at %s: if it has its folder, let it come up; if not, stop it and name it with --gone: what only its memory holds is lost then", n.Name, n.Address)
			case answers && gone:
				faults[i] = fmt.Sprintf("%s is not gone: it answers at %s", n.Name, n.Address)
			case !answers && !gone:
				faults[i] = fmt.Sprintf("%s does not answer at %s: start it, or say --gone %s if it will not come back", n.Name, n.Address, n.Name)
			}
		})
	}
	asked.Wait()
	if faults = slices.DeleteFunc(faults, func(fault string) bool { return fault == "" }); len(faults) > 0 {
		return refusal("%s", strings.Join(faults, "; "))
	}
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", cloakroom.ErrUnavailable, err)
	}
	return nil
}

// listens reports whether a node of this cluster, sealed or not, is at the address of n.
func (c *Cluster) listens(ctx context.Context, n *directory.NodeInfo) bool {
	for range pings {
		soon, cancel := context.WithTimeout(ctx, pingTime)
		who, err := c.Reach(soon, n.Address)
		cancel()
		if err == nil && who.Node != c.cfg.Node {
			return true
		}
	}
	return c.Speaks(ctx, n.Name)
}

// same reports whether a plan does what another one said.
func (p *Plan) same(said *Plan) bool {
	return p.Alone == said.Alone && slices.EqualFunc(p.Shards, said.Shards, func(a, b Finding) bool {
		return a.Shard == b.Shard && !newer(&b.Copy, &a.Copy)
	})
}

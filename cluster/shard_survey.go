package cluster

import (
	"context"
	"fmt"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/wire"
)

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
func (c *Cluster) survey(ctx context.Context, shard cloakroom.ShardID, nodes []string, ledger *directory.Machine) (f Finding, err error) {
	f.Shard = shard
	g := directory.ShardGroup(shard)
	for _, node := range nodes {
		var reply wire.CopyReply
		if node == c.cfg.Node {
			reply, err = c.copyHere(g, ledger)
		} else {
			err = c.net.ask(ctx, node, wire.Copy, (&wire.CopyRequest{Group: uint32(g)}).Append(nil), &reply)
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
func (f *Finding) stands(view *directory.View) bool {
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

// seatedBut returns the nodes that take part, but for some.
func seatedBut(view *directory.View, but []string) (nodes []string) {
	for i := range view.Nodes {
		if n := &view.Nodes[i]; n.Seated() && !slices.Contains(but, n.Name) {
			nodes = append(nodes, n.Name)
		}
	}
	return nodes
}

// revival returns the command that has a shard go on from what was found, on f.Node.
func (c *Cluster) revival(view *directory.View, f *Finding, loss *directory.Loss) (*directory.Command, error) {
	self, err := newIdentity(c.cfg.Rand)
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
func (c *Cluster) revive(ctx context.Context, view *directory.View, f *Finding, loss *directory.Loss) error {
	cmd, err := c.revival(view, f, loss)
	if err != nil {
		return err
	}
	return c.step(ctx, cmd)
}

// stuckTicks is how often the leader of the directory looks for removals that are stuck.
const stuckTicks = 10

// unstick has a shard go on whose removal of a living voter can never be committed, because
// another voter ended for good at that moment: raft counts without the one that leaves. The
// living are a bare majority of the configuration before, so the newest of their logs holds
// all that was acknowledged, and nothing can be committed without it.
func (c *Cluster) unstick(ctx context.Context, view *directory.View) {
	now := c.ticked.Load()
	if view.Settings.Level == 0 || now < c.desk.looked+stuckTicks {
		return
	}
	c.desk.looked = now
	ctx, cancel := context.WithTimeout(ctx, stepTime)
	defer cancel()
	for i := range view.Shards {
		s, before := &view.Shards[i], c.desk.stuck[i]
		c.desk.stuck[i] = 0
		all, living := votesOf(view, s)
		staying := len(slices.DeleteFunc(slices.Clone(living), func(r directory.ReplicaInfo) bool { return r.State == directory.Leaving }))
		if dead := all - len(living); dead == 0 || len(living) != all/2+1 || staying > dead {
			continue
		}
		var nodes []string
		for _, r := range s.Replicas {
			if view.Lives(&r) && !slices.Contains(nodes, r.Node) {
				nodes = append(nodes, r.Node)
			}
		}
		f, err := c.survey(ctx, s.ID, nodes, c.ledger())
		unread := slices.ContainsFunc(living, func(r directory.ReplicaInfo) bool { return !slices.Contains(f.read, r.ID) })
		if err != nil || f.led || unread || len(f.Faults) > 0 || f.Copy.Generation != s.Generation {
			continue
		}
		if c.desk.stuck[i] = s.Changed; before != s.Changed {
			continue // it may be an election
		}
		c.cfg.Logger.Warn("a removal cannot be committed: the shard goes on from the newest log of its majority", "shard", s.ID, "node", f.Node)
		if err := c.revive(ctx, view, &f, nil); err != nil {
			c.trouble(&c.desk.group, "a shard whose removal is stuck does not go on", err)
		}
	}
}

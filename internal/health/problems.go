package health

import (
	"fmt"
	"slices"
	"strings"

	"cloakroom/internal/feature"
	"cloakroom/internal/sysapi"
)

// judgeNode reports the worst problem of one node.
func (c *Cluster) judgeNode(r *Report, n *sysapi.NodeStatus) {
	name, reported, listed := n.Name, c.checkup(n.Name), c.listed(n.Name)
	unheard, failure := c.unheardBy(name), replicaFailure(n)
	onlyItsLinks := len(unheard) > 0 && c.Directory.Majority && (reported.Refusal == "directory-stale" || reported.Refusal == "unavailable")
	switch down := c.Down(name); {
	case listed.AsksFrom != "":
		r.problem("kept-out", name, name+" is registered at "+listed.Address+" and asks for the keys from a new address", c.setAddressPrompt(listed.MoveNeeds)+" `cloakroom nodes set-address "+name+"="+listed.AsksFrom+"`")
	case listed.Waits:
		r.addWaiting(name)
	case len(reported.ClosedTo) > 0 && !reported.Unresolved && reported.Refusal != "starting":
		r.problem("link-down", name, name+" runs, but "+strings.Join(reported.ClosedTo, " and ")+" cannot connect to its cluster port "+n.Address,
			"open that port in the firewalls between them; if the address is wrong, correct cluster.advertise; if both are right, check the load of these machines")
	case len(reported.SlowTo) > 0 && reported.Refusal != "starting":
		r.problem("node-slow", name, "the cluster port of "+name+" is open, but calls from "+strings.Join(reported.SlowTo, " and ")+" time out",
			"one of these nodes is too slow, or the network is: reduce the load of their machines, or give them more processor time")
	case reported.WaitsFor != nil && reported.Refusal != "":
		r.addStall("starting", name, name+" is starting", reported.WaitsFor)
	case reported.WaitsFor != nil:
		r.addStall("node-down", name, name+" does not answer "+c.Node, reported.WaitsFor)
	case down && reported.Refusal != "":
		r.addRefusal(name, reported.Refusal)
	case down && c.draining(name) && listed.Replicas == 0:
		r.problem("node-down", name, name+" is drained and down", "run `cloakroom nodes remove "+name+"`, or start it")
	case down && reported.Stopped:
		r.problem("node-down", name, name+" was stopped and is not back yet", "start it, unless it is restarting")
	case down && reported.Unresolved:
		r.problem("node-down", name, name+" is registered at "+n.Address+", and that name does not resolve on "+c.Node,
			"if the name is wrong, correct cluster.advertise on "+name+" and restart it; otherwise start "+name+", or repair DNS")
	case down && !c.Directory.Majority:
		r.problem("node-down", name, name+" does not answer "+c.Node, "start it, or repair the network")
	case down:
		r.problem("node-down", name, name+" does not answer "+c.Node, "start it; if it is gone for good, run `cloakroom nodes remove "+name+" --dead`")
	case reported.Stopped || name == c.Node && c.Stage == "ready" && c.Refusal == "starting":
		r.addStopping(name)
	case reported.Refusal != "" && !c.refusesForLoss(reported.Refusal) && !onlyItsLinks:
		r.addRefusal(name, reported.Refusal)
	case len(unheard) > 0:
		r.problem("link-down", name, name+" does not hear "+strings.Join(unheard, ", "), "if this lasts, check the network between their cluster ports")
	case failure != nil:
		r.problem(failure.Kind, name, failure.Text, failure.Action)
	case reported.Behind > c.stoppedShardsOn(name):
		r.problem("catching-up", name, "replicas on "+name+" have not caught up", "wait; if this lasts, check its disk and its log")
	}
}

// unheardBy lists the nodes, with addresses, that the named node cannot reach, unless another finding already explains why.
func (c *Cluster) unheardBy(name string) (list []string) {
	for _, n := range c.Nodes {
		if slices.Contains(c.checkup(name).Unheard, n.Name) && !c.Down(n.Name) && !slices.Contains(slices.Concat(c.checkup(n.Name).ClosedTo, c.checkup(n.Name).SlowTo), name) {
			list = append(list, n.Name+" at "+n.Address)
		}
	}
	return list
}

// judgeSize reports a cluster with fewer usable nodes than MinNodes.
func (c *Cluster) judgeSize(r *Report) {
	var count uint
	for _, n := range c.Nodes {
		if c.usable(n.Name) {
			count++
		}
	}
	if count < c.MinNodes {
		r.problem("nodes-missing", "", fmt.Sprintf("the cluster has %d of the %d nodes that --nodes asks for", count, c.MinNodes), "start the missing nodes, each with a join token")
	}
}

// replicaFailure returns a node's warning about failed replicas, or nil.
func replicaFailure(n *sysapi.NodeStatus) *sysapi.Warning {
	for i := range n.Warnings {
		if n.Warnings[i].Kind == sysapi.WarnReplicaStopped {
			return &n.Warnings[i]
		}
	}
	return nil
}

// setAddressPrompt returns the start of a sentence that says who must run `nodes set-address` next.
func (c *Cluster) setAddressPrompt(needs string) string {
	switch needs {
	case "custodian":
		return "an operator has agreed; a custodian must now run, at " + c.Node + ","
	case "operator":
		return "a custodian has agreed; an operator must now run, at " + c.Node + ","
	}
	return "if its cluster.advertise is a mistake, correct that; if you moved it, run"
}

// judgeGroups reports the worst problem of each group.
func (c *Cluster) judgeGroups(r *Report) {
	var stuck, parked, leaderless, moving, missing, noRoom groups
	for shard, g := range c.groups() {
		switch wanted := c.wantedVoters(shard); {
		case slices.ContainsFunc(c.Losses, func(l sysapi.Loss) bool { return l.Stopped && l.Shard == shard }):
		case !g.Majority:
			stuck.add(shard)
		case g.Role == "parked":
			parked.add(shard)
		case g.Leader == "" && (g.Role != "absent" || c.Checkup != nil): // an older node without a replica may not know the leader
			if c.canElect(g) && !c.DiskFailed(c.Node) { // otherwise the findings about the group's nodes give the advice
				leaderless.add(shard)
			}
		case slices.Contains(c.shortage().Shards, shard):
			noRoom.add(shard)
		case c.awaitsThirdNode(g):
		case c.isMoving(shard, g) || len(voters(g)) > wanted:
			moving.add(shard)
		case len(voters(g)) < wanted:
			missing.add(shard)
		}
	}
	if stuck.some() {
		r.problem("no-majority", "", c.Node+" reaches no majority of "+stuck.String(), "bring the other nodes back; if they are gone for good, see `cloakroom recover --help`")
	}
	if parked.some() && !r.Has(sysapi.WarnReplicaStopped) { // the API port and older nodes give no reason
		r.problem("replica-stopped", c.Node, c.Node+" has taken its replica of "+parked.String()+" out of service", "`cloakroom shards list` says why")
	}
	if leaderless.some() {
		r.problem("no-leader", "", "nobody leads "+leaderless.String(), "wait for the election")
	}
	if moving.some() {
		r.problem("catching-up", "", "replicas of "+moving.String()+" are being copied or moved", "wait; `cloakroom shards list` shows them")
	}
	if s := c.shortage(); noRoom.some() {
		r.problem("replicas-missing", "", "replicas of "+noRoom.String()+" are missing, and "+s.Text, s.Action)
	}
	if missing.some() {
		r.problem("replicas-missing", "", "replicas of "+missing.String()+" are missing", "the cluster makes them once enough nodes run")
	}
}

// canElect reports whether most voters of a group are on nodes that run and have no failed replica.
func (c *Cluster) canElect(g *sysapi.GroupStatus) bool {
	all, able := voters(g), 0
	for i := range c.Nodes {
		if n := &c.Nodes[i]; slices.Contains(all, n.Name) && !c.Down(n.Name) && replicaFailure(n) == nil {
			able++
		}
	}
	return able > len(all)/2
}

// awaitsThirdNode reports whether a group has all the replicas that a two-node cluster allows: one voter,
// and one replica without a vote.
func (c *Cluster) awaitsThirdNode(g *sysapi.GroupStatus) bool {
	return feature.Level(c.Level).DeferredSecondVote() && c.Recovery == "continuous" && (c.Checkup == nil || c.replication() > 1) && c.members() == 2 &&
		len(g.Members) == 2 && g.Members[0].State == "voter" && g.Members[1].State == "preparing"
}

// isMoving reports whether a group is gaining or losing a replica.
func (c *Cluster) isMoving(shard int, g *sysapi.GroupStatus) bool {
	return slices.ContainsFunc(g.Members, func(m sysapi.MemberStatus) bool {
		if m.State == "preparing" {
			return shard != directoryGroup // every node has a directory replica, and only some vote
		}
		return m.State == "leaving" || !m.Alive && !c.Down(m.Node) && !c.DiskFailed(m.Node)
	})
}

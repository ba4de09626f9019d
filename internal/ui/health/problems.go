package health

import (
	"fmt"
	"slices"
	"strings"

	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
)

// judgeNodes reports the nodes' problems. The nodes that a group needs for its majority come first.
func (c *Cluster) judgeNodes(r *Report) {
	needed := c.assess("").Start
	for _, first := range []bool{true, false} {
		for i := range c.Nodes {
			if n := &c.Nodes[i]; slices.Contains(needed, n.Name) == first {
				c.judgeNode(r, n, first)
			}
		}
	}
}

// judgeNode reports the worst problem of one node. It never advises removing a node that is needed.
func (c *Cluster) judgeNode(r *Report, n *sysapi.NodeStatus, needed bool) {
	name, reported, listed := n.Name, c.checkup(n.Name), c.listed(n.Name)
	unheard, failure := c.unheardBy(name), replicaFailure(n)
	onlyItsLinks := len(unheard) > 0 && c.Directory.Majority && (reported.Refusal == "directory-stale" || reported.Refusal == "unavailable")
	switch down := c.Down(name); {
	case listed.AsksFrom != "":
		r.addFinding(healthcode.KeptOut, name, name+" is registered at "+listed.Address+" and asks for the keys from a new address",
			c.setAddressPrompt(listed.MoveNeeds)+" `cloakroom nodes set-address "+name+"="+listed.AsksFrom+"`")
	case listed.Waits && c.Directory.Majority: // an admission needs it
		r.addWaiting(name)
	case reported.OldProgram != "":
		c.addOldProgram(r, name)
	case len(reported.ClosedTo) > 0 && !reported.Unresolved && reported.Refusal != "starting":
		r.addFinding(healthcode.LinkDown, name, name+" runs, but "+strings.Join(reported.ClosedTo, " and ")+" cannot connect to its cluster port "+n.Address,
			"open that port in the firewalls between them; if the address is wrong, correct cluster.advertise; if both are right, check the load of these machines")
	case len(reported.SlowTo) > 0 && reported.Refusal != "starting":
		r.addFinding(healthcode.NodeSlow, name, "the cluster port of "+name+" is open, but calls from "+strings.Join(reported.SlowTo, " and ")+" time out",
			"one of these nodes is too slow, or the network is: reduce the load of their machines, or give them more processor time")
	case reported.WaitsFor != nil && reported.Refusal != "":
		r.addStall(healthcode.Starting, name, name+" is starting", reported.WaitsFor)
	case reported.WaitsFor != nil:
		r.addStall(healthcode.NodeDown, name, name+" does not answer "+c.Node, reported.WaitsFor)
	case down && reported.Refusal != "":
		r.addRefusal(name, reported.Refusal)
	case down && isDrained(listed):
		r.addFinding(healthcode.NodeDown, name, name+" is drained and down", "run `cloakroom nodes remove "+name+"`, or start it")
	case down && reported.Stopped:
		r.addFinding(healthcode.NodeDown, name, name+" was stopped and is not back yet", "start it, unless it is restarting")
	case down && reported.Unresolved:
		r.addFinding(healthcode.NodeDown, name, name+" is registered at "+n.Address+", and that name does not resolve on "+c.Node,
			"if the name is wrong, correct cluster.advertise on "+name+" and restart it; otherwise start "+name+", or repair DNS")
	case down && !c.Directory.Majority:
		r.addFinding(healthcode.NodeDown, name, name+" does not answer "+c.Node, "start it, or repair the network")
	case down && needed:
		r.addFinding(healthcode.NodeDown, name, name+" does not answer "+c.Node+", and a shard needs it for its majority",
			"start it, or repair the network")
	case down:
		r.addFinding(healthcode.NodeDown, name, name+" does not answer "+c.Node,
			"start it; if it is gone for good, run `cloakroom nodes remove "+name+" --dead`")
	case reported.Stopped || name == c.Node && c.Stage == "ready" && c.Refusal == "starting":
		r.addStopping(name)
	case reported.Refusal != "" && !c.refusesForLoss(reported.Refusal) && !onlyItsLinks:
		r.addRefusal(name, reported.Refusal)
	case len(unheard) > 0:
		r.addFinding(healthcode.LinkDown, name, name+" does not hear "+strings.Join(unheard, ", "),
			"if this lasts, check the network between their cluster ports")
	case failure != nil:
		r.addFinding(healthcode.ReplicaStopped, name, failure.Text, failure.Action)
	case reported.Behind > 0 && reported.Behind > c.stoppedShardsOn(name):
		r.addFinding(healthcode.CatchingUp, name, "replicas on "+name+" have not caught up", "wait; if this lasts, check its disk and its log")
	case reported.Indexing != nil:
		c.addIndexing(r, name, reported.Indexing)
	}
}

// addIndexing reports a node that builds its search index after a start. Other replicas answer for it, so only a caller
// who is about to stop one of them needs to wait.
func (c *Cluster) addIndexing(r *Report, name string, built *sysapi.IndexProgress) {
	text := name + " is building its search index, with " + built.String()
	const action = "wait until it is done before you stop a node"
	if c.NeedsIndexes {
		r.addFinding(healthcode.CatchingUp, name, text, action)
		return
	}
	r.addFinding(healthcode.SearchIndex, name, text, action)
}

// isDrained reports whether a drain has moved all replicas off a node.
func isDrained(n sysapi.Node) bool {
	empty := n.Replicas == 0 && n.ReadReplicas == 0
	return n.Drain != nil && !n.Drain.LeadersOnly && empty
}

// stoppedShardsOn counts the stopped shards that have a replica on a node.
func (c *Cluster) stoppedShardsOn(name string) (count int) {
	for _, g := range c.topology().Groups {
		if g.Stopped && g.HasReplicaOn(name) {
			count++
		}
	}
	return count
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
	for _, n := range c.topology().Nodes {
		if n.TakesReplicas() {
			count++
		}
	}
	if count >= c.MinNodes {
		return
	}
	text := fmt.Sprintf("the cluster has %d of the %d nodes that --nodes asks for", count, c.MinNodes)
	if others := len(c.Nodes) - int(count); others > 0 {
		text += fmt.Sprintf(" (members that are down or drain, and need no join token: %d)", others)
	}
	r.addFinding(healthcode.NodesMissing, "", text, "start the missing nodes, each with a join token")
}

// replicaFailure returns a node's warning about failed replicas, or nil.
func replicaFailure(n *sysapi.NodeStatus) *sysapi.Warning {
	for i := range n.Warnings {
		if n.Warnings[i].Is(healthcode.ReplicaStopped) {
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

package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// SafeToStop reports whether the cluster can go on without a node, and if not, why. Another node counts
// only if it serves requests and can write.
func (d *Desk) SafeToStop(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	if safe, reasons, err = d.keepsMajorities(ctx, name); !safe {
		return false, reasons, err
	}
	own := unfit(d.cluster.Ability(ctx, name))
	for _, other := range coVoters(d.cluster.Directory(), name) {
		if why := unfit(d.cluster.Ability(ctx, other.Name)); why != "" && !sameDiskFault(own, why) {
			reasons = append(reasons, other.Name+" "+why)
		}
	}
	return len(reasons) == 0, reasons, nil
}

const (
	diskIsFull = "has a full disk: make room there first"
	auditFails = "refuses requests because it cannot write its audit log: make room on that disk, or repair it"
)

// sameDiskFault reports whether two nodes have the same disk fault. Equal disks fill up together and a
// repair may need a stop, so neither node must wait for the other.
func sameDiskFault(own, other string) bool {
	return own == other && (own == diskIsFull || own == auditFails)
}

// unfit returns the reason why a running node cannot stand in for another, or "".
func unfit(refusal string, free uint64) string {
	switch {
	case free < sysapi.FullDisk:
		return diskIsFull
	case refusal == "audit-unavailable":
		return auditFails
	case refusal != "":
		return "does not serve requests now (" + refusal + ")"
	}
	return ""
}

// keepsMajorities reports whether every group keeps its majority without a node, and if not, why. It asks
// the remaining voters now, because the last contact with them may be some seconds old.
func (d *Desk) keepsMajorities(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	if d.cluster == nil {
		return false, nil, cloakroom.ErrStarting
	}
	view := d.cluster.Directory()
	if _, there := view.Node(name); !there {
		return false, nil, fmt.Errorf("no node called %s: %w", name, cloakroom.ErrNotFound)
	}
	for _, silent := range d.silent(ctx, coVoters(view, name)) {
		reasons = append(reasons, silent+" does not answer now: start it, unless it is restarting")
	}
	_, needs := d.cluster.SafeToStop(name)
	if len(reasons) == 0 && len(needs) == 0 {
		needs = d.cluster.Behind(ctx, name)
	}
	reasons = append(reasons, mergeReasons(needs)...)
	return len(reasons) == 0, reasons, nil
}

// coVoters returns the other nodes that vote in a group in which the named node votes.
func coVoters(view *directory.View, name string) (nodes []directory.NodeInfo) {
	found := make(map[string]bool)
	for g := range view.Groups() {
		group, _ := view.Group(g)
		votes := func(r directory.ReplicaInfo) bool { return r.State == directory.Voter && view.LogSurvives(&r) }
		if !slices.ContainsFunc(group.Replicas, func(r directory.ReplicaInfo) bool { return r.Node == name && votes(r) }) {
			continue
		}
		for _, r := range group.Replicas {
			if info, there := view.Node(r.Node); there && r.Node != name && votes(r) && !found[r.Node] {
				found[r.Node] = true
				nodes = append(nodes, info)
			}
		}
	}
	return nodes
}

// silent returns the names of the nodes that do not answer now.
func (d *Desk) silent(ctx context.Context, nodes []directory.NodeInfo) (names []string) {
	answers := make([]bool, len(nodes))
	var asked sync.WaitGroup
	for i := range nodes {
		if nodes[i].Name == d.cfg.Name || nodes[i].Address == "" {
			answers[i] = true
			continue
		}
		asked.Go(func() { // bounded by its own timeout
			answers[i] = d.cfg.Door.Answers(ctx, &nodes[i])
		})
	}
	asked.Wait()
	for i := range nodes {
		if !answers[i] {
			names = append(names, nodes[i].Name)
		}
	}
	return names
}

// vanished returns the nodes that were heard from recently but do not answer now.
func (d *Desk) vanished(ctx context.Context) []string {
	nodes := slices.DeleteFunc(slices.Clone(d.cluster.Directory().Nodes), func(info directory.NodeInfo) bool {
		return !d.cluster.Alive(info.Name)
	})
	return d.silent(ctx, nodes)
}

// mergeReasons merges the reasons that differ only in their "group: " prefix.
func mergeReasons(reasons []string) (lines []string) {
	groups := make(map[string][]string) // by reason
	var order []string
	for _, reason := range reasons {
		group, what, named := strings.Cut(reason, ": ")
		if !named {
			group, what = "", reason
		}
		if groups[what] == nil {
			order = append(order, what)
		}
		groups[what] = append(groups[what], group)
	}
	for _, what := range order {
		switch of := groups[what]; {
		case of[0] == "":
			lines = append(lines, what)
		case len(of) == 1:
			lines = append(lines, of[0]+": "+what)
		default:
			lines = append(lines, fmt.Sprintf("%s and %d more groups: %s", of[0], len(of)-1, what))
		}
	}
	return lines
}

const (
	// A stopping node waits up to repairTimeout for groups that are about to get another voter, and up to
	// awayTimeout for a node that may be back in a moment.
	repairTimeout = time.Minute
	awayTimeout   = 10 * time.Second
)

// AwaitOthers waits until every group can go on without this node. If waiting does not help, it returns
// the reasons. Rebuilding a replica takes a moment. Without this wait, a rolling restart that only waits
// for each node to be ready would lose the data in memory.
func (d *Desk) AwaitOthers(ctx context.Context) (reasons []string) {
	if old := d.cluster.OldFolders(); old != nil && old.Witness != d.cfg.Name {
		return nil // this node is behind, and serves nobody
	}
	begun := d.cfg.Uptime()
	for {
		safe, reasons, err := d.keepsMajorities(ctx, d.cfg.Name)
		if safe || err != nil {
			return nil
		}
		timeout := time.Duration(0)
		if d.cluster.Repairing() {
			timeout = repairTimeout
		} else if len(d.away()) > 0 || len(d.vanished(ctx)) > 0 {
			timeout = awayTimeout // a node heard a moment ago may be restarting
		} else if d.othersLag() {
			timeout = awayTimeout
		}
		if d.cfg.Uptime()-begun >= timeout || wait.For(ctx, 20*time.Millisecond) != nil {
			return reasons
		}

	}
}

// othersLag reports whether enough other voters are up and none is stopping. If this node is still
// needed then, they only have to catch up.
func (d *Desk) othersLag() bool {
	enough, _ := d.cluster.SafeToStop(d.cfg.Name)
	return enough && !slices.ContainsFunc(d.cluster.Directory().Nodes, func(n directory.NodeInfo) bool { return d.cluster.ExpectedBack(n.Name) })
}

// away returns the active members that this node has not heard from recently.
func (d *Desk) away() (names []string) {
	for _, info := range d.cluster.Directory().Nodes {
		if info.Active() && !d.cluster.Alive(info.Name) {
			names = append(names, info.Name)
		}
	}
	return names
}

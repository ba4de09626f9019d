package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

// SafeToStop reports whether the cluster can go on without a node, and if not, why. Another node counts
// only if it serves requests and can write.
func (s *Service) SafeToStop(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	if safe, reasons, err = s.keepsMajorities(ctx, name); !safe {
		return false, reasons, err
	}
	own := unfit(s.cluster.Ability(ctx, name))
	for _, other := range coVoters(s.cluster.Directory(), name) {
		if why := unfit(s.cluster.Ability(ctx, other.Name)); why != "" && !sameDiskFault(own, why) {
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
func (s *Service) keepsMajorities(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	view := s.cluster.Directory()
	if _, there := view.Node(name); !there {
		return false, nil, fmt.Errorf("no node called %s: %w", name, cloakroom.ErrNotFound)
	}
	for _, silent := range s.monitor.silent(ctx, coVoters(view, name)) {
		reasons = append(reasons, silent+" does not answer now: start it, unless it is restarting")
	}
	_, needs := s.cluster.SafeToStop(name)
	if len(reasons) == 0 && len(needs) == 0 {
		needs = s.cluster.Behind(ctx, name)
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
func (s *Service) AwaitOthers(ctx context.Context) (reasons []string) {
	if old := s.cluster.OldFolders(); old != nil && old.Witness != s.cfg.Name {
		return nil // this node is behind, and serves nobody
	}
	begun := s.cfg.Uptime()
	for {
		safe, reasons, err := s.keepsMajorities(ctx, s.cfg.Name)
		if safe || err != nil {
			return nil
		}
		timeout := time.Duration(0)
		if s.cluster.Repairing() {
			timeout = repairTimeout
		} else if len(s.monitor.away()) > 0 || len(s.monitor.vanished(ctx)) > 0 {
			timeout = awayTimeout // a node heard a moment ago may be restarting
		} else if s.othersOnlyNeedToCatchUp() {
			timeout = awayTimeout
		}
		if s.cfg.Uptime()-begun >= timeout || wait.For(ctx, 20*time.Millisecond) != nil {
			return reasons
		}

	}
}

// othersOnlyNeedToCatchUp reports whether enough other voters are up and none is restarting.
// If this node is still needed then, the only cause is that their logs lag.
func (s *Service) othersOnlyNeedToCatchUp() bool {
	enough, _ := s.cluster.SafeToStop(s.cfg.Name)
	return enough && !slices.ContainsFunc(s.cluster.Directory().Nodes, func(n directory.NodeInfo) bool { return s.cluster.ExpectedBack(n.Name) })
}

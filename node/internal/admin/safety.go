package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/topology"
	"cloakroom/internal/wait"
)

// canDoWithout reports whether the cluster can go on without a node now, and if not, why. Another node counts
// only if it serves requests and can write. The last search index of a shard must stay while another is being built.
func (s *Service) canDoWithout(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	safe, reasons, err = s.keepsMajorities(ctx, name)
	if !safe {
		return false, reasons, err
	}
	own := faultOf(s.cluster.Readiness(ctx, name))
	for _, other := range s.coVoters(name) {
		fault := faultOf(s.cluster.Readiness(ctx, other.Name))
		// Disks of equal size fill up at the same time, and a repair may need a stop. So a node with the same disk
		// fault as this one does not block the stop. Otherwise neither could ever be repaired.
		sameDiskFault := fault == own && fault.onDisk()
		if fault.none() || sameDiskFault {
			continue
		}
		reasons = append(reasons, other.Name+" "+fault.String())
	}
	blockers := lastIndexBlockers(s.cluster.Directory(), s.cluster.States(ctx), name)
	reasons = append(reasons, describeBlockers(blockers)...)
	return len(reasons) == 0, reasons, nil
}

// nodeFault says why a running node cannot stand in for another. At most one field is set.
type nodeFault struct {
	diskFull   bool
	auditFails bool
	refusal    string // any other problem type with which the node refuses callers
}

// faultOf returns the fault of a node, given the problem type with which it refuses callers and the
// free bytes on its disk.
func faultOf(refusal string, free uint64) nodeFault {
	switch {
	case free < sysapi.FullDisk:
		return nodeFault{diskFull: true}
	case refusal == "audit-unavailable":
		return nodeFault{auditFails: true}
	}
	return nodeFault{refusal: refusal}
}

func (f nodeFault) none() bool   { return f == nodeFault{} }
func (f nodeFault) onDisk() bool { return f.diskFull || f.auditFails }

// String completes a sentence that begins with the node's name.
func (f nodeFault) String() string {
	switch {
	case f.diskFull:
		return "has a full disk: make room there first"
	case f.auditFails:
		return "refuses requests because it cannot write its audit log: make room on that disk, or repair it"
	}
	return "does not serve requests now (" + f.refusal + ")"
}

// keepsMajorities reports whether every group keeps its majority without a node, and if not, why. It asks
// the remaining voters now, because the last contact with them may be some seconds old.
func (s *Service) keepsMajorities(ctx context.Context, name string) (safe bool, reasons []string, err error) {
	if _, there := s.cluster.Directory().Node(name); !there {
		return false, nil, fmt.Errorf("no node called %s: %w", name, cloakroom.ErrNotFound)
	}
	for _, silent := range s.monitor.silent(ctx, s.coVoters(name)) {
		reason := " does not answer now: start it, unless it is restarting"
		if s.cluster.CannotDial(s.cfg.Name, silent) {
			reason = " runs, but its cluster port is closed: open that first"
		}
		reasons = append(reasons, silent+reason)
	}
	_, blockers := s.cluster.CanStop(name)
	if len(reasons) == 0 && len(blockers) == 0 {
		blockers = s.cluster.Lagging(ctx, name)
	}
	reasons = append(reasons, describeBlockers(blockers)...)
	return len(reasons) == 0, reasons, nil
}

// coVoters returns the other nodes that vote in a group in which the named node votes.
func (s *Service) coVoters(name string) (nodes []directory.NodeInfo) {
	for _, other := range topology.Assess(s.cluster.Topology(), name).CoVoters {
		if info, there := s.cluster.Directory().Node(other); there {
			nodes = append(nodes, info)
		}
	}
	return nodes
}

// describeBlockers returns one line for each distinct reason, in order of first appearance.
func describeBlockers(blockers []cluster.Blocker) (lines []string) {
	groups := make(map[string]int) // number of groups, by reason
	var distinct []cluster.Blocker
	for _, b := range blockers {
		if groups[b.Reason] == 0 {
			distinct = append(distinct, b)
		}
		groups[b.Reason]++
	}
	for _, b := range distinct {
		if more := groups[b.Reason] - 1; more > 0 {
			b.Group = fmt.Sprintf("%s and %d more groups", b.Group, more)
		}
		lines = append(lines, b.String())
	}
	return lines
}

const (
	// A stopping node waits up to repairTimeout for groups that are about to get another voter, and up to
	// unreachableTimeout for a node that may be back in a moment.
	repairTimeout      = time.Minute
	unreachableTimeout = 10 * time.Second
)

// AwaitOthers waits until every group can go on without this node. If waiting does not help, it returns
// the reasons. Rebuilding a replica takes a moment. Without this wait, a rolling restart that only waits
// for each node to be ready would lose the data in memory.
func (s *Service) AwaitOthers(ctx context.Context) (reasons []string) {
	if old := s.cluster.OldFolders(); old != nil && old.Witness != s.cfg.Name {
		return nil // this node runs on an outdated copy of its folder, and serves nobody
	}
	begun := s.cfg.Uptime()
	for {
		safe, reasons, err := s.keepsMajorities(ctx, s.cfg.Name)
		if safe || err != nil {
			return nil
		}
		timeout := s.stopTimeout(ctx)
		if s.cfg.Uptime()-begun >= timeout {
			return reasons
		}
		if err := wait.For(ctx, 20*time.Millisecond); err != nil {
			return reasons
		}
	}
}

// stopTimeout returns how long this node, which is still needed, should wait in all before it stops. It returns 0 if
// waiting cannot help.
func (s *Service) stopTimeout(ctx context.Context) time.Duration {
	switch {
	case s.cluster.Repairing():
		return repairTimeout
	case len(s.monitor.unreachable()) > 0 || len(s.monitor.vanished(ctx)) > 0:
		return unreachableTimeout // a node heard a moment ago may be restarting
	case s.othersOnlyNeedToCatchUp():
		return unreachableTimeout
	}
	return 0
}

// othersOnlyNeedToCatchUp reports whether enough other voters are up and none is restarting.
// If this node is still needed then, the only cause is that their logs lag.
func (s *Service) othersOnlyNeedToCatchUp() bool {
	enough, _ := s.cluster.CanStop(s.cfg.Name)
	restarting := func(n directory.NodeInfo) bool { return s.cluster.ExpectedBack(n.Name) }
	return enough && !slices.ContainsFunc(s.cluster.Directory().Nodes, restarting)
}

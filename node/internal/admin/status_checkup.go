package admin

import (
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
	"cloakroom/internal/sysapi"
	"cloakroom/node/internal/handover"
)

// checkup turns the answers of the nodes into the reports that `cloakroom health` evaluates.
func (m *Monitor) checkup(ctx context.Context, answers map[string]*cluster.Checkup) *sysapi.Checkup {
	view := m.cfg.Cluster.Directory()
	nodes := slices.DeleteFunc(slices.Clone(view.Nodes), func(info directory.NodeInfo) bool { return info.State == directory.Removed })
	all := &sysapi.Checkup{Replication: view.Settings.Replication, Nodes: make([]sysapi.NodeCheckup, len(nodes))}
	all.DirectoryVoters = placement.Voters(view, directory.DirectoryGroup)
	var asked sync.WaitGroup
	for i, info := range nodes {
		n := &all.Nodes[i]
		n.Name, n.Stopped = info.Name, m.cfg.Cluster.ExpectedBack(info.Name)
		for _, from := range nodes {
			if m.cfg.Cluster.NameMayLag(from.Name) || m.cfg.Cluster.NameMayLag(info.Name) {
				continue
			}
			if m.cfg.Cluster.CannotDial(from.Name, info.Name) || from.Name == m.cfg.Name && answers[info.Name] == nil && m.cfg.Giver.CannotDial(info.Name) {
				n.ClosedTo = append(n.ClosedTo, from.Name)
			} else if m.cfg.Cluster.DialsSlowly(from.Name, info.Name) {
				n.SlowTo = append(n.SlowTo, from.Name)
			}
		}
		if a := answers[info.Name]; a != nil {
			n.Answers, n.Refusal, n.Unheard, n.Behind = true, a.Refusal, a.Unheard, a.Behind
		}
		asked.Go(func() { // bounded by its own timeouts
			if !n.Answers {
				m.diagnoseSilentNode(ctx, &info, n)
			}
			if n.Refusal == "starting" && m.cfg.Cluster.Addr() != "" {
				n.WaitsFor = m.contactAt(ctx, info.Address, time.Second/2).WaitsFor
			}
			if !n.Answers && n.Refusal == "" {
				m.explainNameLag(&info, n)
			}
		})
	}
	asked.Wait()
	return all
}

// explainNameLag adds to n that DNS caches can explain why a node does not answer.
func (m *Monitor) explainNameLag(info *directory.NodeInfo, n *sysapi.NodeCheckup) {
	switch {
	case m.cfg.Giver.AwaitsName(info):
		n.Refusal = "starting"
		n.WaitsFor = keptOut(handover.NameLags(info.Address), info.Name)
	case n.WaitsFor == nil && m.cfg.Cluster.NameMayLag(info.Name):
		n.WaitsFor = &sysapi.Warning{Kind: "dns", Text: "one of them has just started", Action: awaitDNS}
	}
}

// diagnoseSilentNode adds to n what is known about a node that does not answer as a member.
func (m *Monitor) diagnoseSilentNode(ctx context.Context, info *directory.NodeInfo, n *sysapi.NodeCheckup) {
	_, n.Missed = m.missed.Load(info.Name)
	if info.Address == "" || m.cfg.Cluster.Addr() == "" {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second/2)
	defer cancel()
	who, err := m.cfg.Cluster.Identify(ctx, info.Address)
	// A node that starts has a new incarnation, or has registered it and cannot go on.
	if err == nil && who.Node == info.Name && (who.Incarnation != info.Incarnation || m.contactAt(ctx, info.Address, time.Second/2).WaitsFor != nil) {
		n.Refusal, n.Missed = "starting", false
	}
	n.Unresolved = unresolved(err)
	if errors.Is(err, cluster.ErrRefused) {
		n.WaitsFor = new(callFault(info.Name+" at "+info.Address, err))
	}
}

// unresolved reports whether a dial failed because the host name does not resolve. A DNS timeout does
// not count.
func unresolved(err error) bool {
	lookup, failed := errors.AsType[*net.DNSError](err)
	return failed && !lookup.IsTimeout
}

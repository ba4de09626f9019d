package admin

import (
	"cloakroom/node/metrics"
)

// Sample collects the counters that the Desk has access to, for the metrics page.
func (d *Desk) Sample() *metrics.Sample {
	view, memory, now := d.cluster.Directory(), d.cfg.Memory, d.cfg.Now().Unix()
	s := &metrics.Sample{
		Version: d.cfg.Version, Audit: d.cfg.Audit.Stats(),
		Memory: memory.Status(), Arena: memory.Arena().Stats(), Pool: memory.Pool().Stats(),
		Cluster: d.cluster.Status(), Traffic: d.cluster.Traffic(), Losses: d.cluster.Losses(), Refounded: d.cluster.Refounded(),
		LedgerLimit: view.LedgerLimit(), Principals: make(map[string]int), GrantEnds: make(map[string]int64),
		Own: d.cluster.OwnState(), AuditDenies: d.cfg.Audit.Denies(),
	}
	s.Entries, s.Handovers = d.cfg.Door.Verdicts()
	s.ClockOffset = d.clocks().offset(d.cfg.Name).Seconds()
	s.BudgetsUsed = fullestBudgets(d.cluster.Budgets().Spending(), view)
	for _, node := range nodesOf(view, &s.Cluster) {
		if node.Alive {
			s.NodesAlive++
		} else {
			s.NodesGone++
		}
	}
	for i := range view.Nodes {
		if d.cfg.Door.Waits(&view.Nodes[i]) {
			s.NodesWaiting++
		}
	}
	s.Flags = view.Flags.Counts()
	for _, state := range principalStates {
		s.Principals[state] = 0
	}
	for _, p := range view.Principals {
		state := principalState(p, now)
		s.Principals[state]++
		if state == "live" {
			s.GrantEnds[p.Name] = p.Grant.Expires
		}
		if p.Wrap.Reused && !p.Revoked {
			s.CodesReused++
		}
	}
	s.ApprovalsWaiting = accessStatus(view, now).Waiting
	for _, r := range view.Requests {
		if r.Expires > now {
			s.PrincipalRequests++
		}
	}
	return s
}

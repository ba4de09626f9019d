package admin

import (
	"cloakroom/cluster/placement"
	"cloakroom/node/metrics"
)

// Sample collects the counters that the Monitor has access to, for the metrics page.
func (m *Monitor) Sample() *metrics.Sample {
	view, memory, now := m.cfg.Cluster.Directory(), m.cfg.Memory, m.cfg.Now().Unix()
	s := &metrics.Sample{
		Version:     m.cfg.Version,
		Audit:       m.cfg.Audit.Stats(),
		Memory:      memory.Status(),
		Arena:       memory.Arena().Stats(),
		Pool:        memory.Pool().Stats(),
		Turns:       m.cfg.Turns.Stats(),
		Cluster:     m.cfg.Cluster.CheckedStatus(m.cfg.Context),
		Traffic:     m.cfg.Cluster.Traffic(),
		Losses:      m.cfg.Cluster.Losses(),
		Refounded:   m.cfg.Cluster.Refounded(),
		Principals:  make(map[string]int),
		GrantEnds:   make(map[string]int64),
		WriteAlarms: make(map[string]int),
		Own:         m.cfg.Cluster.OwnState(),
		DiskFailed:  m.cfg.Cluster.DiskFault() != nil,
		AuditDenies: m.cfg.Audit.Denies(),
	}
	s.Entries, s.Handovers = m.cfg.Joins.Verdicts.ByName(), m.cfg.Giver.Verdicts.ByName()
	s.LedgerLimit = max(view.LedgerLimit(), s.Cluster.ErasureLimit)
	s.BackupOverdue, s.AuditNearLimit = m.savingHasStopped(), m.history.audit.Load() != nil
	shortage, _ := m.cfg.Cluster.Shortage(m.cfg.Context)
	s.Shortage = shortage.Bytes
	s.Room = placement.Room(s.Own.Limit, len(view.Shards))
	s.Keys = m.cfg.Rotator.Status()
	s.ClockOffset = m.clocks().offset(m.cfg.Name).Seconds()
	s.BudgetsUsed = fullestBudgets(m.cfg.Cluster.Budgets().Spending(), view)
	for _, node := range nodesOf(view, &s.Cluster) {
		if node.Alive {
			s.NodesAlive++
		} else {
			s.NodesGone++
		}
	}
	for i := range view.Nodes {
		if m.cfg.Giver.Waits(&view.Nodes[i]) {
			s.NodesWaiting++
		}
	}
	service := m.cfg.Service()
	s.Budgets, s.CanaryAlarms = service.budgets.Stats(view.Principals), service.trail.Alarms()
	_, flags, limit := view.Flags.Fullest(view.Settings.Level)
	s.FlagsUsed = float64(flags) / float64(limit)
	s.Flags, s.Backups = view.Flags.Counts(), backupStatus(view)
	s.Expiring = make(map[string]int)
	for i := range view.Schema.Fields {
		s.Expiring[view.Schema.Fields[i].Name] = 0
	}
	expiring := service.subjects.Expiring(0)
	s.Unclaimed, s.ClaimsStopped = expiring.Unclaimed.People, expiring.Unclaimed.ClaimsStopped
	for _, f := range expiring.Fields {
		s.Expiring[f.Field] = f.Values
	}
	for _, state := range principalStates {
		s.Principals[state] = 0
	}
	for _, p := range view.Principals {
		state := principalState(p, now)
		s.Principals[state]++
		if state == "live" {
			s.GrantEnds[p.Name] = p.Grant.Expires
		}
		if alarms := service.budgets.Alarms(p); len(alarms) > 0 || state == "live" && p.Grant.Alters() {
			s.WriteAlarms[p.Name] = len(alarms)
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

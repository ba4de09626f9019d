package admin

import (
	"math"

	"cloakroom/cluster"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/wal"
	"cloakroom/internal/sysapi"
)

// A disk counts as low when its free space is under lowDiskFactor times the required minimum, which leaves
// time to act.
const lowDiskFactor = 2

// conditions returns the self-reported condition of each node that has answered, with clock warnings added.
func (m *Monitor) conditions(states map[string]cluster.State) map[string]sysapi.Condition {
	all := map[string]sysapi.Condition{}
	for name, state := range states {
		all[name] = conditionOf(&state, len(m.cfg.Cluster.Directory().Shards))
	}
	for name, w := range m.clocks().wrong() {
		c := all[name]
		c.Warnings = append(c.Warnings, w)
		all[name] = c
	}
	return all
}

func conditionOf(s *cluster.State, shards int) sysapi.Condition {
	c := sysapi.Condition{Version: s.Version, Level: s.Level,
		Reads: s.Usage.Reads, Writes: s.Usage.Writes, People: int(s.Usage.Subjects), MemoryUsed: int64(s.Usage.Memory)}
	if s.FreeDisk < math.MaxInt64 {
		c.DiskFree, c.DiskLow = int64(s.FreeDisk), s.FreeDisk < lowDiskFactor*wal.DefaultFloor
	}
	if s.Limit > 0 {
		c.MemoryFree, c.MemoryLow = s.Memory, s.Memory < placement.Headroom(s.Limit)
		c.MemoryRoom, c.MemoryReclaimable = placement.Room(s.Limit, shards), s.Reclaimable
	}
	for _, w := range s.Warnings {
		c.Warnings = append(c.Warnings, sysapi.Warning(w))
	}
	return c
}

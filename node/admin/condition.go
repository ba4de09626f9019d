package admin

import (
	"context"
	"math"

	"cloakroom/cluster"
	"cloakroom/cluster/wal"
	"cloakroom/internal/sysapi"
)

// nearly is by how many times the room that is needed the disk of a node is nearly full
// already: there is time to act then. memoryLeft is the same for record memory, as a
// part of all of it that deposits may still fill.
const (
	nearly     = 2
	memoryLeft = 20
)

// conditions returns what each node says of itself that answers now.
func (d *Desk) conditions(ctx context.Context) map[string]sysapi.Condition {
	all := map[string]sysapi.Condition{}
	for name, state := range d.cluster.States(ctx) {
		all[name] = conditionOf(&state)
	}
	for name, w := range d.clocks().wrong() {
		c := all[name]
		c.Warnings = append(c.Warnings, w)
		all[name] = c
	}
	return all
}

func conditionOf(s *cluster.State) sysapi.Condition {
	c := sysapi.Condition{Version: s.Version, Level: s.Level}
	if s.Room < math.MaxInt64 {
		c.DiskFree, c.DiskLow = int64(s.Room), s.Room < nearly*wal.DefaultFloor
	}
	if s.Limit > 0 {
		c.MemoryFree, c.MemoryLow = s.Memory, s.Memory < s.Limit/memoryLeft
	}
	for _, w := range s.Warnings {
		c.Warnings = append(c.Warnings, sysapi.Warning(w))
	}
	return c
}

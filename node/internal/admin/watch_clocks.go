package admin

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"cloakroom/internal/dates"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
)

const (
	// clockTolerance is the offset above which a clock is reported. Shard time allows the same offset.
	clockTolerance = 10 * time.Second
	// wrongChecks is how many times in a row a clock must be wrong before it is logged. A stall can spoil
	// one reading.
	wrongChecks = 3
)

// clocks holds how far the clock of each node is ahead of this one's.
type clocks map[string]time.Duration

// offset returns how far a node's clock is ahead of the median of the others. Of two middle values it
// takes the nearer, so that one wrong clock among three does not make the other two look wrong.
func (c clocks) offset(node string) time.Duration {
	var apart []time.Duration
	for name, ahead := range c {
		if name != node {
			apart = append(apart, c[node]-ahead)
		}
	}
	if len(apart) == 0 {
		return 0
	}
	slices.Sort(apart)
	low, high := apart[(len(apart)-1)/2], apart[len(apart)/2]
	if low.Abs() < high.Abs() {
		return low
	}
	return high
}

// wrong returns a warning for each clock that disagrees with the others, by node.
func (c clocks) wrong() map[string]sysapi.Warning {
	list := map[string]sysapi.Warning{}
	names := slices.Sorted(maps.Keys(c))
	for i, name := range names {
		others := "the other nodes"
		if len(names) == 2 {
			others = names[1-i]
		}
		if offset := c.offset(name); offset.Abs() > clockTolerance {
			list[name] = sysapi.Warning{Kind: healthcode.Clock.String(), Action: "check its time synchronization",
				Text: fmt.Sprintf("the clock of %s is %s %s", name, dates.Offset(offset), others)}
		}
	}
	return list
}

func (m *Monitor) clocks() clocks { return m.cfg.Clocks.Offsets() }

// WatchClocks logs each clock that disagrees, and when it agrees again, until ctx ends. It
// needs no keys.
func (m *Monitor) WatchClocks(ctx context.Context) {
	seen := wrongClocks{}
	wait.Every(ctx, time.Second, func() { seen.update(m.cfg.Logger, m.clocks()) })
}

// wrongClocks counts how often in a row the clock of each node looked wrong.
type wrongClocks map[string]int

func (seen wrongClocks) update(log *slog.Logger, now clocks) {
	for name, w := range now.wrong() {
		seen[name]++
		if seen[name] == wrongChecks {
			log.Warn("a clock disagrees: check its time synchronization", "node", name, "reason", w.Text)
		}
	}
	for name, checks := range seen {
		if _, heard := now[name]; heard && len(now) > 1 && now.offset(name).Abs() < clockTolerance/2 {
			delete(seen, name)
			if checks >= wrongChecks {
				log.Info("a clock agrees again", "node", name)
			}
		}
	}
}

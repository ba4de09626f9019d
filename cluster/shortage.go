package cluster

import (
	"context"
	"errors"
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/groups"
	"cloakroom/cluster/placement"
)

// Shortage asks the nodes for their memory, and returns the room that the cluster lacks now or would lack without one node.
// remedy calculates what would help, which takes longer.
func (c *Cluster) Shortage(ctx context.Context) (_ placement.Shortage, remedy func() placement.Remedy) {
	return c.shortageIn(ctx, c.Directory())
}

func (c *Cluster) shortageIn(ctx context.Context, view *directory.View) (s placement.Shortage, remedy func() placement.Remedy) {
	if c.local.Alone() {
		return s, func() placement.Remedy { return placement.Remedy{} }
	}
	health := c.net.Tracker.Liveness(view, c.local.Ticks(), c.net.DeadAfterTicks)
	health.Usage = c.net.Monitor.MemoryUsage(ctx, view, health.Alive)
	s = placement.FindShortage(view, health)
	return s, func() placement.Remedy { return placement.FindRemedy(view, health, &s) }
}

// OutOfMemory reports whether a replica of this node has stopped, or cannot start, because the record memory is full.
func (c *Cluster) OutOfMemory() bool {
	return slices.ContainsFunc(c.groups.AllShards(), func(s *groups.Shard) bool {
		f := s.Failure.Load()
		return f != nil && errors.Is(f.Err, cloakroom.ErrMemoryFull)
	})
}

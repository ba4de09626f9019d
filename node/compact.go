package node

import (
	"context"
	"time"

	"cloakroom/internal/wait"
)

// compactEvery is how often a node checks its record memory for gaps. A check reads a few counters for each shard.
const compactEvery = time.Second

// compact compacts the record memory of this node's replicas until ctx ends. The search index compacts its own.
func (n *Node) compact(ctx context.Context) {
	wait.Every(ctx, compactEvery, func() {
		pacer := wait.Pacer{Reads: &n.local.Reads}
		n.cluster.CompactMemory(func() bool {
			pacer.Yield()
			return ctx.Err() == nil
		})
		n.memory.Arena().PlanCompaction()
	})
}

package node

import (
	"context"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/access"
)

// mayRebalance reports whether a caller's old connection should end. A large budget counts a person once at each node,
// so its caller stays, unless the operator has turned read replicas on to spread the reads.
func (n *Node) mayRebalance(caller *access.Caller) bool {
	view := n.cluster.Directory()
	if n.cfg.KeepConnections || view.JoinedNodes() < 2 {
		return false
	}
	if view.Settings.ReadReplicas {
		return true
	}
	principal := view.PrincipalNamed(caller.Principal)
	return principal != nil && !hasLargeBudget(&principal.Grant)
}

func hasLargeBudget(g *directory.Grant) bool {
	for _, budgets := range [][]directory.Budget{g.Budgets, g.ChangeBudgets, g.EraseBudgets} {
		if len(budgets) > 0 && directory.AllLarge(budgets) {
			return true
		}
	}
	return false
}

// readSampleEvery is the step in which the start of "the last minute" moves.
const readSampleEvery = 2 * time.Second

// sampleReads keeps n.oldReads a minute behind the count of reads, until ctx ends.
func (n *Node) sampleReads(ctx context.Context) {
	var samples [time.Minute / readSampleEvery]uint64
	oldest := 0
	wait.Every(ctx, readSampleEvery, func() {
		n.oldReads.Store(samples[oldest])
		samples[oldest] = n.counts.Reads.Load()
		oldest = (oldest + 1) % len(samples)
	})
}

// recentReads counts the requests that have read people at this node in the last minute.
func (n *Node) recentReads() uint64 {
	old := n.oldReads.Load() // first, so that it is not the larger
	return n.counts.Reads.Load() - old
}

package node

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"cloakroom/cluster/directory"
	"cloakroom/internal/wait"
)

// fitEvery is how often a node divides its memory anew.
const fitEvery = time.Second

// watchMemory keeps the records and the heap within the node's budget, until ctx ends. If the operator has configured a
// limit, it only bounds what reads add to the heap.
func (n *Node) watchMemory(ctx context.Context) {
	there := budgetWithin(findLimits()).There
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	var use heapUse
	wait.Every(ctx, fitEvery, func() {
		metrics.Read(sample)
		live := int64(sample[0].Value.Uint64())
		var heap int64
		if n.cfg.budget == nil {
			free, limit := n.memory.Arena().Free()
			heap = heapBesideRecords(there, limit-free)
		} else {
			heap = n.fitMemory(live)
			debug.SetMemoryLimit(heap)
		}
		use.update(int(live), n.readersUse())
		n.fitReaders(use.roomWithin(int(heap)))
		n.spare.Store(heap - live)
	})
}

// fitMemory sets the limits on records for a heap that holds live bytes, and returns the limit for the heap.
func (n *Node) fitMemory(live int64) (heap int64) {
	view := n.cluster.Directory()
	modeKnown := view.Settings.RecoveryMode != ""
	logsOnDisk := !modeKnown || view.StoresOnDisk(directory.ShardGroup(0))
	limits := n.cfg.budget.limits(live, logsOnDisk)
	arena := n.memory.Arena()
	arena.SetLimit(limits.all)
	n.deposits.Store(limits.deposits)
	free, limit := arena.Free()
	return min(n.cfg.budget.heapLimit(limit-free), n.cfg.maxHeap)
}

// recordMemory returns the free and total bytes of the record memory that deposits may use.
func (n *Node) recordMemory() (free, limit int64) {
	free, limit = n.memory.Arena().Free()
	if n.cfg.budget == nil {
		return free, limit
	}
	used := limit - free
	limit = n.deposits.Load()
	limit -= n.cfg.workerMemory(n.cluster.Directory().Schema.Fields, limit)
	return max(limit-used, 0), limit
}

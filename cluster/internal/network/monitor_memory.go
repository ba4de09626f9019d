package network

import (
	"context"
	"math"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/internal/local"
	"cloakroom/cluster/placement"
	"cloakroom/cluster/wal"
)

// MemoryUsage asks the nodes that are alive what their record memory holds. A node that does not answer is missing from the result.
func (mo *Monitor) MemoryUsage(ctx context.Context, view *directory.View, alive map[string]bool) map[string]placement.Usage {
	ctx, cancel := context.WithTimeout(ctx, local.StateTimeout)
	defer cancel()
	return AskAll(view, func(node string) (placement.Usage, bool) {
		if !alive[node] {
			return placement.Usage{}, false
		}
		usage, err := mo.sizes.Ask(ctx, node, struct{}{})
		return usage, err == nil
	})
}

// ownUsage answers the [Question] named "sizes".
func (mo *Monitor) ownUsage(context.Context, struct{}) (placement.Usage, error) {
	compacting := mo.local.Config.Reclaimable() > 0 // first, so that room that is freed meanwhile is not missed
	free, limit := mo.local.Config.RecordMemory()
	u := placement.Usage{Used: limit - free, Limit: limit, Disk: -1, Compacting: compacting, Silent: map[string]int64{}, Replicas: map[string]placement.ReplicaUsage{}}
	for _, n := range mo.local.Directory().Nodes {
		if n.Active() && !mo.tracker.IsAlive(&n) {
			_, u.Silent[n.Name] = mo.tracker.reportedMemory(n.Name)
		}
	}
	if mo.groups.DiskFault() == nil {
		u.Disk = int64(min(mo.groups.FreeDisk(), math.MaxInt64)) - wal.DefaultFloor
	}
	subjects, total := map[string]int64{}, int64(0)
	for _, s := range mo.groups.AllShards() {
		if m, bytes, count := mo.groups.Size(s); m != nil {
			u.Replicas[m.Self.ID] = placement.ReplicaUsage{
				Bytes:  bytes,
				Leads:  m.Replica.Leads(),
				Failed: m.Replica.Parked() != nil,
				Leased: m.Lease.Until() > mo.local.Uptime(),
			}
			subjects[m.Self.ID], total = int64(count), total+int64(count)
		}
		if f := s.Failure.Load(); f != nil {
			u.Replicas[f.Replica] = placement.ReplicaUsage{Bytes: u.Replicas[f.Replica].Bytes, Failed: true}
		}
	}
	if cfg := &mo.local.Config; total > 0 && cfg.IndexBytes != nil && cfg.IndexSize != nil {
		each := max(cfg.IndexBytes(mo.local.Directory().Schema), cfg.IndexSize()/total) // the index may not be built yet
		for id, r := range u.Replicas {
			r.Bytes += each * subjects[id]
			u.Replicas[id] = r
		}
	}
	return u, nil
}

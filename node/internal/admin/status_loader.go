package admin

import (
	"slices"

	"cloakroom"
	"cloakroom/cluster/directory"
	"cloakroom/internal/sysapi"
)

// loaderStatus describes the node that loads lost shards, and what waits for it. It returns nil if lost shards restart empty.
// The shards in copied have a copy without a vote, so the loader leaves them to a recovery.
func loaderStatus(
	view *directory.View, losses []sysapi.Loss, nodes []sysapi.NodeStatus, copied []cloakroom.ShardID,
) *sysapi.Loader {
	if !view.LoadsBackups() || !view.KeepsShardsInMemory() {
		return nil
	}
	l := &sysapi.Loader{
		Node:    view.Loader.Node,
		Folder:  view.Loader.Folder,
		Removed: !view.LoaderIsMember(),
		Failure: view.Loader.Failure,
	}
	if b := view.Loader.Backup; b != nil {
		l.Backup = timeOrZero(b.At)
	}
	runs := func(name string) bool {
		return slices.ContainsFunc(nodes, func(n sysapi.NodeStatus) bool { return n.Name == name && n.Alive })
	}
	for _, loss := range losses {
		shard := &view.Shards[loss.Shard]
		holders := possibleHolders(view, shard)
		hasCopy := slices.ContainsFunc(holders, runs) || slices.Contains(copied, shard.ID)
		if loss.Stopped && shard.OnlyInMemory() && !hasCopy {
			l.Waiting = append(l.Waiting, loss.Shard)
			l.Absent = append(l.Absent, holders...)
		}
	}
	slices.Sort(l.Absent)
	l.Absent = slices.Compact(l.Absent)
	return l
}

// possibleHolders names the members that had a copy of a shard, and have not restarted since.
func possibleHolders(view *directory.View, s *directory.ShardInfo) (nodes []string) {
	for _, r := range slices.Concat(s.Replicas, s.ReadReplicas) {
		if r.State != directory.Preparing && view.LogSurvives(&r) {
			nodes = append(nodes, r.Node)
		}
	}
	return nodes
}

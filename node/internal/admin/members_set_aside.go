package admin

import (
	"context"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/wal"
	"cloakroom/internal/sysapi"
)

// noteKeptLogs keeps a drain from being done while the node has no replicas, but logs that a shard may need.
func (s *Service) noteKeptLogs(ctx context.Context, info *directory.NodeInfo, drain *sysapi.Drain) {
	if !info.Emptying() || drain.Left > 0 {
		return
	}
	dir, answered := s.keptLogs(ctx, info.Name)
	switch {
	case dir != "":
		drain.Done = false
		drain.SetAside = dir
		drain.Detail = "it keeps old logs in " + dir + " until no shard is stopped or has a loss"
	case !answered && s.cluster.MayKeepLogs(info.Name):
		drain.Done = false
		drain.SetAside = "shards/" + wal.AsideFolder
		drain.Detail = "it does not answer, and may keep old logs in " + drain.SetAside + " until no shard has a loss"
	}
}

// keptLogs asks a node for the folder of such logs. A node that has just stopped still counts as alive.
func (s *Service) keptLogs(ctx context.Context, node string) (dir string, answered bool) {
	if !s.cluster.Alive(node) {
		return "", false
	}
	dir, err := s.cluster.KeptLogs(ctx, node)
	return dir, err == nil
}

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
	if !s.cluster.Alive(info.Name) {
		if s.cluster.MayKeepLogs(info.Name) {
			drain.Done = false
			drain.SetAside = "shards/" + wal.AsideFolder
			drain.Detail = "it is down, and may keep old logs in " + drain.SetAside + " until no shard has a loss"
		}
		return
	}
	dir, err := s.cluster.KeptLogs(ctx, info.Name)
	switch {
	case err != nil:
		drain.Done = false
		drain.Detail = "it has not said yet whether it keeps old logs"
	case dir != "":
		drain.Done = false
		drain.SetAside = dir
		drain.Detail = "it keeps old logs in " + dir + " until no shard is stopped or has a loss"
	}
}

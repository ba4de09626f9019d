package admin

import (
	"context"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
)

// AcceptLoss returns the losses of the given shards. With confirm it also accepts them: the shards then
// report lost subjects as not found.
func (r *Recoverer) AcceptLoss(ctx context.Context, caller string, shards []cloakroom.ShardID, confirm bool) ([]sysapi.Loss, error) {
	losses, err := r.cfg.Cluster.AcceptLoss(ctx, shards, confirm)
	for i := 0; confirm && i < len(losses); i++ {
		r.cfg.Logger.Warn("the loss of a shard was accepted", "shard", losses[i].Shard, "had", losses[i].Had, "kept", losses[i].Kept, "by", caller)
	}
	return lossesOf(losses), err
}

// Wiped records an operator's statement that the disk of a removed node has been wiped.
func (r *Recoverer) Wiped(ctx context.Context, name string) error {
	return r.cfg.Cluster.Wiped(ctx, name)
}

func lossesOf(losses []cluster.Loss) []sysapi.Loss {
	list := make([]sysapi.Loss, len(losses))
	for i, l := range losses {
		list[i] = sysapi.Loss{Shard: int(l.Shard), Had: l.Had, Kept: l.Kept, Stopped: l.Stopped}
	}
	return list
}

package admin

import (
	"context"
	"time"

	"cloakroom"
	"cloakroom/cluster"
	"cloakroom/internal/sysapi"
)

// AcceptLoss returns the losses of the given shards. With confirm it also accepts them: the shards then
// report lost subjects as not found.
func (r *Recoverer) AcceptLoss(ctx context.Context, caller string, shards []cloakroom.ShardID, confirm bool) ([]sysapi.Loss, error) {
	losses, err := r.cfg.Cluster.AcceptLoss(ctx, shards, confirm)
	list := lossesOf(losses)
	if confirm && len(list) > 0 {
		r.cfg.Logger.With(lossAttrs(list)...).Warn("the loss of a shard was accepted", "by", caller)
	}
	return list, err
}

// Wiped records an operator's statement that the disk of a removed node has been wiped.
func (r *Recoverer) Wiped(ctx context.Context, name string) error {
	return r.cfg.Cluster.Wiped(ctx, name)
}

func lossesOf(losses []cluster.Loss) []sysapi.Loss {
	list := make([]sysapi.Loss, len(losses))
	for i, l := range losses {
		list[i] = sysapi.Loss{Shard: int(l.Shard), Had: l.Had, Kept: l.Kept, Stopped: l.Stopped}
		list[i].From = timeOrZero(l.From)
		list[i].Until = timeOrZero(l.Until)
	}
	return list
}

// timeOrZero converts Unix milliseconds, where 0 means no time.
func timeOrZero(ms int64) time.Time {
	if ms == 0 {
		return time.Time{}
	}
	return time.UnixMilli(ms).UTC()
}

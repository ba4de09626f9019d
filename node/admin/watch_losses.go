package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom/cluster"
	"cloakroom/internal/wait"
)

// lossInterval is the time between two checks for shards that have lost data. A loss is logged only if two checks in a row see
// it, because a shard that is about to start over also stops for a moment.
const lossInterval = 2 * time.Second

// WatchLosses logs each loss once, until ctx ends.
func (m *Monitor) WatchLosses(ctx context.Context) {
	var before, told []cluster.Loss
	wait.Every(ctx, lossInterval, func() {
		now := m.cfg.Cluster.Losses()
		lasting := slices.DeleteFunc(before, func(l cluster.Loss) bool { return !slices.Contains(now, l) })
		for _, l := range lasting {
			switch {
			case slices.Contains(told, l):
			case l.Stopped:
				m.cfg.Logger.Error("a shard has lost its majority for good, and answers nothing", "shard", l.Shard, "had", l.Had,
					"next", "keep all folders and backups, and go on from one with 'cloakroom recover'; 'cloakroom health' says more")
			default:
				m.cfg.Logger.Error("a shard may have lost subjects: ids and sources that it does not know are unavailable", "shard", l.Shard, "had", l.Had, "kept", l.Kept,
					"next", fmt.Sprintf("deposit them again under their ids if you can, then say 'cloakroom shards accept-loss %d'", l.Shard))
			}
		}
		before, told = now, lasting
	})
}

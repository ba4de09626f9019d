package admin

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cloakroom/cluster"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/wait"
	"cloakroom/node/stage"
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
				m.cfg.Logger.Error("a shard has lost its majority, and answers nothing", "shard", l.Shard, "had", l.Had,
					"next", "keep all folders and backups; 'cloakroom health' says whether a node can come back, or 'cloakroom recover' is needed")
			default:
				m.cfg.Logger.Error("a shard may have lost subjects: ids and sources that it does not know are unavailable", "shard", l.Shard, "had", l.Had, "kept", l.Kept,
					"next", fmt.Sprintf("deposit them again under their ids if you can, then say 'cloakroom shards accept-loss %d'", l.Shard))
			}
		}
		before, told = now, lasting
	})
}

// setAsideLogs names the folder in which this node has set logs of shards aside.
func (m *Monitor) setAsideLogs() []cluster.Warning {
	if m.cfg.Stage.Get() != stage.Ready {
		return nil
	}
	dir := m.cfg.Cluster.SetAsideDir()
	if dir == "" {
		return nil
	}
	return []cluster.Warning{{
		Kind: healthcode.SetAside.String(),
		Text: m.cfg.Name + " keeps old logs in " + dir + ", which may hold writes that a shard lacks",
		Action: "before you accept a loss, which deletes them, get the missing people back: restore a new backup as a second cluster, " +
			"run `cloakroom recover --from` there with a copy of that folder, and export them (docs/operate/recovery.md has the steps)",
	}}
}

package admin

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"cloakroom/cluster"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/stage"
)

// lossInterval is the time between two checks for shards that have lost data. A loss is logged only if two checks in a row see
// it, because a shard that is about to start over also stops for a moment.
const lossInterval = 2 * time.Second

// Losses lists the shards that are stopped, or have a loss that nobody has accepted.
func (m *Monitor) Losses() []sysapi.Loss { return lossesOf(m.cfg.Cluster.Losses()) }

// WatchLosses logs each loss once, until ctx ends. Shards that are lost together share a line.
func (m *Monitor) WatchLosses(ctx context.Context) {
	var before, told []cluster.Loss
	wait.Every(ctx, lossInterval, func() {
		now := m.cfg.Cluster.Losses()
		isNew := func(l cluster.Loss) bool { return !slices.Contains(before, l) }
		if !slices.ContainsFunc(now, isNew) { // otherwise more shards may follow
			untold := slices.DeleteFunc(slices.Clone(now), func(l cluster.Loss) bool { return slices.Contains(told, l) })
			m.logLosses(lossesOf(untold))
			told = now
		}
		before = now
	})
}

// logLosses logs one line for the stopped shards, and one for those that serve again.
func (m *Monitor) logLosses(losses []sysapi.Loss) {
	var stopped, serving []sysapi.Loss
	for _, l := range losses {
		if l.Stopped {
			stopped = append(stopped, l)
		} else {
			serving = append(serving, l)
		}
	}
	if len(stopped) > 0 {
		next := "keep all folders and backups; 'cloakroom health' says whether a node can come back, or 'cloakroom recover' is needed"
		if view := m.cfg.Cluster.Directory(); view.LoadsBackups() {
			next = "keep the nodes running, and keep the backups in " + view.Loader.Folder + "; 'cloakroom health' says what the shards wait for"
		} else if view.KeepsShardsInMemory() {
			next = "keep the nodes running; 'cloakroom health' says what the shards wait for"
		}
		m.cfg.Logger.With(lossAttrs(stopped)...).Error("at least one shard has lost its majority, and answers nothing", "next", next)
	}
	if len(serving) == 0 {
		return
	}
	log := m.cfg.Logger.With(lossAttrs(serving)...)
	if sum := sysapi.SummarizeLosses(serving); sum.HasPeriod() {
		log = log.With("missing", sum.Period(), "list", sum.AuditCommand())
	}
	log.Error("at least one shard may have lost subjects: ids and sources that it does not know are unavailable",
		"next", "deposit them again under their ids if you can, then run 'cloakroom shards accept-loss "+shardNumbers(serving)+"'")
}

// lossAttrs returns the attributes of a log line about several losses.
func lossAttrs(losses []sysapi.Loss) []any {
	var had, kept int
	for _, l := range losses {
		had += l.Had
		kept += l.Kept
	}
	return []any{"shards", shardNumbers(losses), "had", had, "kept", kept}
}

func shardNumbers(losses []sysapi.Loss) string {
	var shards []string
	for _, l := range losses {
		shards = append(shards, strconv.Itoa(l.Shard))
	}
	return strings.Join(shards, " ")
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
			"run `cloakroom recover --from` there with a copy of that folder, and export them (docs/operate/recovery-old-logs.md has the steps)",
	}}
}

package admin

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"cloakroom/cluster"
	"cloakroom/cluster/directory"
	"cloakroom/internal/healthcode"
	"cloakroom/internal/sysapi"
	"cloakroom/internal/wait"
	"cloakroom/node/internal/stage"
)

// indexStallSeconds is how long the index may finish no further shard until nobody waits for it any more. A shard
// of ten million people takes a few minutes on a busy node.
const indexStallSeconds = 10 * 60

// firstIndex follows the build of the search index after a start. Later builds, as after a change of the schema, are
// no reason to call a cluster unhealthy.
type firstIndex struct {
	done        atomic.Bool
	idleSeconds atomic.Int64 // since the index last finished a further shard
}

// WatchIndex follows the build of the search index until this node has all its replicas, and has indexed them.
// A replica that is still catching up may get a snapshot, and then needs a new index.
func (m *Monitor) WatchIndex(ctx context.Context) {
	most := 0
	for {
		built, building := m.indexProgress()
		if !building && m.hasAllIndexes(ctx) {
			m.firstIndex.done.Store(true)
			return
		}
		if building && built.Indexed <= most {
			m.firstIndex.idleSeconds.Add(1)
		} else {
			m.firstIndex.idleSeconds.Store(0)
		}
		most = max(most, built.Indexed)
		if wait.For(ctx, time.Second) != nil {
			return
		}
	}
}

// hasAllIndexes reports whether this node has caught up, no replica is on its way, and no index is being built.
func (m *Monitor) hasAllIndexes(ctx context.Context) bool {
	if len(m.cfg.Service().subjects.SearchStatus().Search) == 0 {
		return true // no field is searchable
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if m.cfg.Cluster.Lags(ctx) != "" || m.cfg.Cluster.Rebalancing(ctx) {
		return false
	}
	_, building := m.indexProgress()
	return !building
}

// indexProgress reports whether this node is building its search index, and how far it is. An index that waits for
// memory does not count as being built, and neither does one that only waits for replicas to start.
func (m *Monitor) indexProgress() (built sysapi.IndexProgress, building bool) {
	subjects := m.cfg.Service().subjects
	if len(subjects.UnindexedShards()) == 0 {
		return built, false
	}
	for _, f := range subjects.SearchStatus().Search {
		if f.State == "no-memory" {
			return sysapi.IndexProgress{}, false
		}
		if !building || f.Indexed < built.Indexed {
			built = sysapi.IndexProgress{Shards: f.Shards, Indexed: f.Indexed}
			building = f.State == "building"
		}
	}
	return built, building
}

// firstIndexProgress returns the progress of the index that this node builds after its start, or nil if there is none.
func (m *Monitor) firstIndexProgress() (built *sysapi.IndexProgress, stalled bool) {
	if m.cfg.Stage.Get() != stage.Ready || m.firstIndex.done.Load() {
		return nil, false
	}
	progress, building := m.indexProgress()
	if !building {
		return nil, false
	}
	return &progress, m.firstIndex.idleSeconds.Load() >= indexStallSeconds
}

// OwnIndex returns the state of this node's search index, for other nodes.
func (m *Monitor) OwnIndex() (index cluster.IndexState) {
	if m.cfg.Stage.Get() != stage.Ready {
		return index
	}
	index.Missing = m.cfg.Service().subjects.UnindexedShards()
	if built, stalled := m.firstIndexProgress(); built != nil && !stalled {
		index.Building = true
		index.Shards = built.Shards
		index.Indexed = built.Indexed
	}
	return index
}

// awaitedIndex returns the progress of a node's index if that is worth waiting for, and otherwise nil.
func awaitedIndex(index cluster.IndexState) *sysapi.IndexProgress {
	if !index.Building {
		return nil
	}
	return &sysapi.IndexProgress{Shards: index.Shards, Indexed: index.Indexed}
}

// stalledIndex warns of an index that nobody waits for any more.
func (m *Monitor) stalledIndex() []cluster.Warning {
	built, stalled := m.firstIndexProgress()
	if !stalled {
		return nil
	}
	text := fmt.Sprintf("the search index of %s has made no progress for %d minutes, with %s",
		m.cfg.Name, indexStallSeconds/60, built)
	return []cluster.Warning{{Kind: healthcode.SearchIndex.String(), Text: text,
		Action: "check the load of that machine and the node's log; if the index stays stuck, restart the node"}}
}

// anotherNodeServes reports whether another node serves requests, and has no index left to build after its start.
func (m *Monitor) anotherNodeServes(ctx context.Context) bool {
	for name, state := range m.cfg.Cluster.States(ctx) {
		if name == m.cfg.Name || state.Index.Building {
			continue
		}
		if refusal, _ := m.cfg.Cluster.Readiness(ctx, name); refusal == "" {
			return true
		}
	}
	return false
}

// lastIndexBlockers returns a blocker for each shard of which only the named node has a search index, while another
// node is building one.
func lastIndexBlockers(view *directory.View, states map[string]cluster.State, name string) []cluster.Blocker {
	var blockers []cluster.Blocker
	for _, shard := range view.Shards {
		var indexed []string
		builder := ""
		for _, r := range slices.Concat(shard.Replicas, shard.ReadReplicas) {
			switch state, answers := states[r.Node]; {
			case !answers:
			case !slices.Contains(state.Index.Missing, shard.ID):
				indexed = append(indexed, r.Node)
			case state.Index.Building:
				builder = r.Node
			}
		}
		if builder != "" && slices.Equal(indexed, []string{name}) {
			reason := "only " + name + " has a search index, and " + builder + " is still building one: wait"
			blockers = append(blockers, cluster.Blocker{Group: directory.ShardGroup(shard.ID).String(), Reason: reason})
		}
	}
	return blockers
}

package reconcile

import (
	"maps"

	"cloakroom/cluster/directory"
	"cloakroom/cluster/placement"
)

const (
	// firstRetryTicks is how long placement avoids a target after the first failure there. The time doubles up to MaxBackoffTicks.
	firstRetryTicks = 4
	// stallTicks is how long a new replica may go without growing before it counts as failed. It does not grow while
	// a snapshot is written to its disk.
	stallTicks = 900
)

// moveHistory is what the directory's leader remembers about new replicas. A new leader starts without it, and only tries again sooner.
type moveHistory struct {
	backoffs map[placement.Target]backoff
	growth   map[string]growth // by the ID of a replica that is being built
}

type (
	backoff struct{ ticks, until int64 }
	growth  struct{ bytes, since int64 }
)

// noteFailure records that a replica is given up.
func (h *moveHistory) noteFailure(view *directory.View, id string, tick int64) {
	g, r, _ := view.Replica(id)
	node, _ := view.Node(r.Node)
	target := placement.Target{Group: g, Incarnation: node.Incarnation}
	ticks := min(max(2*h.backoffs[target].ticks, firstRetryTicks), MaxBackoffTicks)
	h.backoffs[target] = backoff{ticks, tick + ticks}
}

// addTo sets health.Avoid, and marks the stalled replicas in health.Usage as failed.
func (h *moveHistory) addTo(health *placement.Health, view *directory.View, tick int64) {
	maps.DeleteFunc(h.backoffs, func(_ placement.Target, b backoff) bool { return tick > b.until+stallTicks })
	health.Avoid = map[placement.Target]bool{}
	for target, b := range h.backoffs {
		health.Avoid[target] = tick < b.until
	}
	before := h.growth
	h.growth = map[string]growth{}
	for i := range view.Shards {
		for _, r := range view.Shards[i].Replicas {
			reports := health.Usage[r.Node].Replicas
			if r.State != directory.Preparing || health.Built[r.ID] || reports == nil {
				continue
			}
			last, known := before[r.ID]
			if bytes := reports[r.ID].Bytes; !known || bytes > last.bytes {
				last = growth{bytes, tick}
			} else if tick-last.since > stallTicks {
				reports[r.ID] = placement.ReplicaUsage{Bytes: bytes, Failed: true}
			}
			h.growth[r.ID] = last
		}
	}
}

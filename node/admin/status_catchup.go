package admin

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
)

// catchUp records that the node has caught up since it started. It is never reset, so that a
// replica that moves later does not take the node out of a load balancer.
type catchUp struct {
	done    atomic.Bool
	probing sync.Mutex // probes are unauthenticated, so only one at a time may call other nodes
}

// catchUpTimeout bounds the calls of one probe.
const catchUpTimeout = 3 * time.Second

// CaughtUp returns nil if the replicas of this ready node are up-to-date voters with a search index, or have been at
// an earlier call. It waits for the index only while another node serves. After a restart of all nodes, a load
// balancer would otherwise have none, although most requests need no index.
func (m *Monitor) CaughtUp(ctx context.Context) error {
	if m.catchUp.done.Load() {
		return nil
	}
	if !m.catchUp.probing.TryLock() {
		return cloakroom.Because(cloakroom.ErrStarting, "this node is catching up")
	}
	defer m.catchUp.probing.Unlock()
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if reason := m.cfg.Cluster.Lags(ctx); reason != "" {
		return cloakroom.Because(cloakroom.ErrStarting, "this node is catching up: "+reason)
	}
	if built := awaitedIndex(m.OwnIndex()); built != nil && m.anotherNodeServes(ctx) {
		return cloakroom.Because(cloakroom.ErrStarting, "this node is building its search index, with "+built.String())
	}
	m.catchUp.done.Store(true)
	return nil
}

package admin

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cloakroom"
	"cloakroom/cluster"
)

// catchUp records that the node has caught up since it started. It is never reset, so that a
// replica that moves later does not take the node out of a load balancer.
type catchUp struct {
	done    atomic.Bool
	probing sync.Mutex // probes are unauthenticated, so only one at a time may call other nodes

	// probing guards these.
	lastStepSince time.Time // since when only the contact with the others is awaited
	othersServe   bool      // another node has been seen to pass the probe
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
	if reason := m.awaitedContact(ctx); reason != "" {
		return cloakroom.Because(cloakroom.ErrStarting, "this node is catching up: "+reason)
	}
	m.catchUp.done.Store(true)
	return nil
}

// HasCaughtUp reports whether a call of [Monitor.CaughtUp] has succeeded.
func (m *Monitor) HasCaughtUp() bool { return m.catchUp.done.Load() }

// awaitedContact says what `health` would report because the others have not yet found this node at its name.
// It returns "" if DNS caches no longer explain that, or if a load balancer has no other node to use meanwhile.
func (m *Monitor) awaitedContact(ctx context.Context) string {
	up := &m.catchUp
	if up.lastStepSince.IsZero() {
		up.lastStepSince = time.Now()
	}
	if !cluster.HasDNSName(m.cfg.Cluster.Addr()) || time.Since(up.lastStepSince) > cluster.DNSCacheTime {
		return ""
	}
	if !up.othersServe {
		for _, state := range m.cfg.Cluster.HeardStates(ctx) {
			up.othersServe = up.othersServe || state.CaughtUp
		}
	}
	if !up.othersServe {
		return ""
	}
	answers := m.cfg.Cluster.HeardCheckups(ctx)
	allRun := true
	for _, info := range m.cfg.Cluster.Directory().Nodes {
		answer := answers[info.Name]
		linked := answer != nil && !slices.Contains(answer.Unheard, m.cfg.Name) && m.cfg.Cluster.Calls(info.Name)
		switch {
		case !info.Active() || info.Name == m.cfg.Name:
		case answer == nil && !heardByAny(answers, info.Name):
			allRun = false
		case !linked || m.cfg.Cluster.NameMayLag(info.Name):
			return "it and " + info.Name + " do not hear each other yet"
		}
	}
	own := answers[m.cfg.Name]
	behind := own != nil && own.Behind > 0
	if allRun && (behind || !m.cfg.Cluster.Status().Ready) {
		return "not every leader has reached it yet"
	}
	return ""
}

func heardByAny(answers map[string]*cluster.Checkup, node string) bool {
	for _, answer := range answers {
		if !slices.Contains(answer.Unheard, node) {
			return true
		}
	}
	return false
}

package node

import (
	"crypto/tls"
	"errors"
	"net/http"

	"cloakroom"
	"cloakroom/internal/dates"
	"cloakroom/node/metrics"
)

// publicSample returns the metrics that need no bearer token, because /readyz reveals them anyway.
func (n *Node) publicSample() *metrics.Sample {
	at := n.Stage()
	return &metrics.Sample{Public: metrics.Public{Stage: at, Stopping: at == Ready && !n.ready.Load(), Ready: n.CheckReady() == nil}}
}

// publicMetrics returns the public page if a scrape was refused because the node cannot check
// its token now. It returns nil if the refusal stands.
func (n *Node) publicMetrics(refusal error) http.Handler {
	switch {
	case errors.Is(refusal, cloakroom.ErrSealed), errors.Is(refusal, cloakroom.ErrStarting), errors.Is(refusal, cloakroom.ErrDirectoryStale),
		errors.Is(refusal, cloakroom.ErrUnauthenticated) && n.Stage() != Ready:
		return n.metrics.Public
	}
	return nil
}

// sample collects the counters of all components for the metrics page.
func (n *Node) sample() *metrics.Sample {
	s := n.monitor.Sample()
	s.Public = n.publicSample().Public
	s.OperatorRefused, s.OperatorEvicted = n.shed.Refused.Load(), n.shed.Evicted.Load()
	s.ExpiredSubjects, s.ExpiredValues = n.unsealed.Load().sweeper.Wiped()
	s.SlowWaiting, s.SlowDerived, s.SlowRefused = n.unsealed.Load().subjects.SlowStats()
	s.EventGaps, s.SnapshotsOpened, s.Certificate = n.feed.Gaps(), n.storage.SnapshotsOpened(), expiryOf(n.Certificate)
	if first := dates.FirstToEnd(n.cfg.apiChain()); first != nil {
		s.APICertificate = first.NotAfter.Unix()
		s.CertificateLifetimes = map[string]int64{"api": first.NotAfter.Unix() - first.NotBefore.Unix()}
	}
	if n.server != nil {
		s.API = n.server.Stats()
	}
	return s
}

// usage returns the counts that this node adds to the status of the cluster.
func (n *Node) usage() (reads, writes, memory uint64) {
	return n.counts.Reads.Load(), n.counts.Writes.Load(), uint64(n.memory.Arena().Stats().Used)
}

// expiryOf returns when a certificate expires, in unix seconds, or 0 if there is none.
func expiryOf(get func(*tls.ClientHelloInfo) (*tls.Certificate, error)) int64 {
	shown, err := get(&tls.ClientHelloInfo{})
	if err != nil || shown.Leaf == nil {
		return 0
	}
	return shown.Leaf.NotAfter.Unix()
}

package node

import (
	"errors"
	"net/http"

	"cloakroom"
	"cloakroom/node/metrics"
)

// publicSample returns the metrics that need no token, because /readyz reveals them anyway.
func (n *Node) publicSample() *metrics.Sample {
	at := n.Stage()
	return &metrics.Sample{Public: metrics.Public{Stage: at, Stopping: at == Ready && !n.ready.Load(), Ready: n.checkReady() == nil}}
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
